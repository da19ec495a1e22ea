/* Writes that are not durable yet, and the frames that may not leave before
 * they are (a term or vote, Raft 5.2). Numbers the writes; keeps the payloads
 * alive until their write is durable.
 * Owner: the cluster thread. Nothing is given to the world before
 * frames_open(), so that creation has no effects. */
#ifndef CLUSTER_FRAMES_H
#define CLUSTER_FRAMES_H

#include "base/list.h"
#include "cluster/common/io.h"
#include "cluster/raft/log_cache.h"

struct frames_write_op {
    struct list link;
    struct core_write w;
    struct core_record *records;
    struct log_block **blocks;
    bool install; /* ends the installation of a snapshot */
};

struct frames {
    const struct core_world *world;
    uint64_t op;      /* last write numbered */
    uint64_t vote_op; /* last write with a term or vote */
    uint64_t written; /* durable up to here */
    struct list writes;
    struct list frames;
    size_t held; /* frames */
    bool opened;
};

void frames_init(struct frames *o, const struct core_world *world);
void frames_close(struct frames *o);
/* From now on the world hears of writes; first of those that gathered. */
void frames_open(struct frames *o);

/* A new, empty write; fill it, then frames_write(). */
struct frames_write_op *frames_begin(struct frames *o);
void frames_vote(struct frames *o, struct frames_write_op *w, uint64_t term,
                 uint64_t voted_for);
/* The entries [from, next) of the cache. */
void frames_records(struct frames_write_op *w, const struct log_cache *cache,
                    uint64_t from);
void frames_write(struct frames *o, struct frames_write_op *w);

/* Sends the frame, or holds it (copied) behind a term or vote. While the disk
 * is full that lasts: of more than FRAMES_HELD_MAX the oldest are lost, which
 * Raft allows. */
#define FRAMES_HELD_MAX 256u
void frames_send(struct frames *o, uint64_t node, struct bytes frame);

/* The same through core_world.send_ordered. */
void frames_send_ordered(struct frames *o, uint64_t node, struct bytes frame);

/* Marks everything up to op as durable and sends what waited for it. */
void frames_written(struct frames *o, uint64_t op);
/* The next durable write, or NULL; frames_free() it before the next call. */
struct frames_write_op *frames_done(struct frames *o);
void frames_free(struct frames_write_op *w);

#endif
