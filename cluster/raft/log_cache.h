/* The tail of the Raft log in memory: a ring of entries over shared payload
 * blocks. libraft keeps no entries itself, so everything that it may still
 * want to send, apply or count as durable is here.
 * Owner: the cluster thread. Bytes are counted; the limit is the user's. */
#ifndef CLUSTER_LOG_CACHE_H
#define CLUSTER_LOG_CACHE_H

#include "base/bytes.h"

/* Memory of one or more payloads; freed with the last reference. Counted by
 * one thread only; others may read `data` while a reference is held for them.
 */
struct log_block {
    uint64_t refs;
    uint8_t data[];
};

/* One reference belongs to the caller. */
struct log_block *log_block_create(size_t size);
struct log_block *log_block_ref(struct log_block *b);
void log_block_unref(struct log_block *b); /* NULL is allowed */

struct log_entry {
    uint64_t term;
    uint64_t op;  /* number of the write that makes it durable */
    uint64_t sum; /* bytes of all entries up to and with this one */
    struct log_block *block;
    struct bytes payload; /* within block */
    uint8_t type;
};

struct log_cache {
    struct log_entry *ring;
    size_t cap;     /* power of two, or 0 */
    uint64_t first; /* index of the first entry; first == next: empty */
    uint64_t next;
    uint64_t sum;     /* of the last entry */
    uint64_t dropped; /* sum of the last entry cut off at the front */
};

/* Empty; the next entry has index `next`. */
void log_cache_init(struct log_cache *c, uint64_t next);
void log_cache_close(struct log_cache *c);
/* Forgets everything; the next entry has index `next`. */
void log_cache_reset(struct log_cache *c, uint64_t next);

/* Adds an entry at c->next; takes an own reference of e->block. */
void log_cache_append(struct log_cache *c, const struct log_entry *e);
/* NULL when it is not held. Valid until the next change of the cache. */
const struct log_entry *log_cache_get(const struct log_cache *c,
                                      uint64_t index);
/* Drops everything >= from. */
void log_cache_truncate(struct log_cache *c, uint64_t from);
/* Drops everything <= to. */
void log_cache_trim(struct log_cache *c, uint64_t to);

/* Bytes of all entries held, payloads and bookkeeping. */
uint64_t log_cache_bytes(const struct log_cache *c);
/* Bytes of the entries (after, last]. */
uint64_t log_cache_bytes_after(const struct log_cache *c, uint64_t after,
                               uint64_t last);
/* The smallest index i so that entries i..last take at most `bytes`;
 * last + 1 when not even one does. */
uint64_t log_cache_within(const struct log_cache *c, uint64_t last,
                          uint64_t bytes);

#endif
