/* What waits to be written to one connection: bytes in a chain of pooled
 * buffers, cut in places where a reference to a shared message's payload goes
 * between them. Sessions append; the connection writes with one writev per
 * flush. An empty outbox owns no memory.
 *
 *   buffer: [bytes][cut -> payload][bytes] -> buffer: [bytes]
 *
 * The worker keeps two lists of dirty outboxes: deliveries, flushed first (last
 * marked first, while their data is in cache), and acknowledgements only.
 * Owner: the worker. */
#ifndef BROKER_SESSION_CONTAINERS_OUTBOX_H
#define BROKER_SESSION_CONTAINERS_OUTBOX_H

#include "base/list.h"
#include "broker/mqtt/message.h"
#include "broker/session/containers/ledger.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

/* Payloads larger than this are referenced, not copied (see PERFORMANCE: an
 * iovec element costs as much as copying 200..1000 bytes). */
#define OUTBOX_COPY_MAX 1024u

/* A payload of this many bytes is large: its write may be postponed. */
#define OUTBOX_LARGE_PAYLOAD 4096u

/* An outbox that holds more is written in mid-turn: beyond, the data would
 * leave the cache before the kernel copies it. */
#define OUTBOX_WRITE_AT (64u * 1024)

/* Several large payloads in one write need fewer TCP segments and wake-ups.
 * This is the upper limit of outbox_pool.batch_bytes. */
#define OUTBOX_BATCH_BYTES (768u << 10)

/* Under memory pressure (ledger.h), an outbox that holds more gets no more
 * messages. */
#define OUTBOX_PRESSURE_BYTES (128u << 10)

struct outbox_segment;
struct outbox;

/* One per worker. */
struct outbox_pool {
    struct outbox_segment *free[4]; /* 2, 8, 32, 128 KiB, LIFO */
    size_t free_bytes, free_bytes_max;
    struct list deliveries; /* outboxes to flush first */
    struct list acks;
    /* Writes or postpones in mid-turn (NULL: nobody does). Must not append. */
    void (*write)(struct outbox *o);
    /* Referenced payloads wait for the flush, even above OUTBOX_WRITE_AT, while
     * the worker holds less than this for all its subscribers. 0: never. */
    size_t batch_bytes;
    struct ledger ledger; /* counts the buffers and payloads in use */
};

enum outbox_mark { OUTBOX_CLEAN, OUTBOX_ACKS, OUTBOX_DELIVERIES };

struct outbox {
    uint8_t *tail; /* next free byte of the last buffer segment */
    uint8_t *tail_end;
    size_t bytes;      /* unwritten bytes, references included */
    struct list dirty; /* in one of the pool's lists, or none */
    struct outbox_pool *pool;
    struct outbox_segment *first, *last;
    /* Not 0: the node postpones the write, and leaves at most so many bytes
     * unwritten. The socket is not known to be full. */
    uint32_t postponed_max;
    uint8_t mark;   /* enum outbox_mark */
    bool awaited;   /* its session has more to send once this is written */
    bool has_large; /* it got a large payload since it was last empty */
};

/* The unwritten bytes by which to judge whether the client is slow. */
static inline size_t outbox_backlog(const struct outbox *o)
{
    return o->postponed_max != 0 ? 0 : o->bytes;
}

/* Keeps at most `keep_bytes` of unused buffers. */
void outbox_pool_init(struct outbox_pool *p, size_t keep_bytes);
/* All outboxes are closed. */
void outbox_pool_close(struct outbox_pool *p);

void outbox_init(struct outbox *o, struct outbox_pool *p);
/* Drops everything unwritten; in no list afterwards. */
void outbox_close(struct outbox *o);

/* Contiguous room for `n` bytes (n <= OUTBOX_RESERVE_MAX); write there, then
 * commit how many were used, before anything else is done with the outbox. */
#define OUTBOX_RESERVE_MAX (128u * 1024)
uint8_t *outbox_grow(struct outbox *o, size_t n);
static inline uint8_t *outbox_reserve(struct outbox *o, size_t n)
{
    if ((size_t)(o->tail_end - o->tail) >= n) {
        return o->tail;
    }
    return outbox_grow(o, n);
}
static inline void outbox_commit(struct outbox *o, size_t n)
{
    o->tail += n;
    o->bytes += n;
}

/* Appends a copy, of any size. */
void outbox_add(struct outbox *o, const void *p, size_t n);
/* Appends a PUBLISH: copied, or its payload referenced when large. */
void outbox_publish(struct outbox *o, struct message *m,
                    const struct message_delivery *d);

/* Marks for the flush at the end of the gather. */
void outbox_mark(struct outbox *o, enum outbox_mark mark);
static inline void outbox_mark_delivery(struct outbox *o)
{
    if (o->mark != OUTBOX_DELIVERIES) {
        outbox_mark(o, OUTBOX_DELIVERIES);
    }
}
static inline void outbox_mark_ack(struct outbox *o) /* unless marked already */
{
    if (o->mark == OUTBOX_CLEAN) {
        outbox_mark(o, OUTBOX_ACKS);
    }
}
/* If its write is postponed, has it written at the end of this turn. */
static inline void outbox_hasten(struct outbox *o)
{
    if (o->postponed_max != 0) {
        outbox_mark(o, OUTBOX_ACKS);
    }
}
/* Takes it from its list: it is being flushed. */
void outbox_unmark(struct outbox *o);

/* For the writer: fills at most `max` elements; returns how many. */
int outbox_iov(const struct outbox *o, struct iovec *iov, int max);
/* The same, but only referenced payloads exceed `piece_max` bytes. */
int outbox_iov_pieces(const struct outbox *o, size_t piece_max,
                      struct iovec *iov, int max);
/* The first `n` bytes are written; n <= bytes. Gives back what is unused. */
void outbox_consume(struct outbox *o, size_t n);

#endif
