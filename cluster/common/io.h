/* The I/O interface of a cluster node: log writes and frames to peers. The real
 * node and the simulator each implement it. Owner: the cluster thread. */
#ifndef CLUSTER_COMMON_IO_H
#define CLUSTER_COMMON_IO_H

#include "cluster/common/types.h"

struct core_record {
    uint64_t index, term;
    uint8_t type;
    struct bytes payload;
};

/* What is to be made durable, as one transaction, in the order of the calls.
 * `op` numbers rise; after it is durable call core_written(op) (several may be
 * covered by one call with the highest). Pointers stay valid until then. */
struct core_write {
    uint64_t op;
    bool vote_set;
    uint64_t term, voted_for;
    bool wipe; /* forget the log; it continues at wipe_next */
    uint64_t wipe_next;
    uint64_t truncate_from; /* 0: nothing */
    const struct core_record *records;
    size_t n;
    uint64_t trim_to; /* delete everything <= this; 0: nothing */
};

/* Effects on the world. Called from within core_* calls. */
struct core_world {
    void (*write)(void *ctx, const struct core_write *w);
    /* Best effort, in order per peer while its link is up. Frame borrowed.
     * For small control frames (LINK_CONTROL). */
    void (*send)(void *ctx, uint64_t node, struct bytes frame);
    /* As send, for frames of any size (LINK_ORDERED). Frames of send overtake
     * those in the link's backlog. NULL: use send. */
    void (*send_ordered)(void *ctx, uint64_t node, struct bytes frame);
    /* The backlog of the link to this peer, in bytes (link_queue_backlog()).
     * With 0, a frame of send overtakes none of send_ordered. */
    uint64_t (*waiting)(void *ctx, uint64_t node);
    /* Leader: stream a snapshot of a checkpoint >= at_least to this peer; one
     * stream per peer at a time; ended by core_snapshot_sent(). */
    void (*stream_snapshot)(void *ctx, uint64_t node, uint64_t at_least);
    /* Leader: read durable entries from `from` up to `to` for this peer, and
     * stop after the one that reaches bytes_max. One read per peer at a time;
     * answered later by core_log_read(). */
    void (*read_log)(void *ctx, uint64_t node, uint64_t from, uint64_t to,
                     size_t bytes_max);
    /* Durable small write of the next incarnation number, before it is used:
     * answered by core_incarnation_stored(). */
    void (*store_incarnation)(void *ctx, uint64_t incarnation);
    /* Stores the fault durably with the present state, for core_start.fault.
     * A snapshot that replaces the state removes it, except for an old copy
     * that is found during that install. May be NULL. */
    void (*store_fault)(void *ctx, enum cluster_data_fault fault);
    void *ctx;
};

static inline void core_world_send_ordered(const struct core_world *w,
                                           uint64_t node, struct bytes frame)
{
    (w->send_ordered != NULL ? w->send_ordered : w->send)(w->ctx, node, frame);
}

#endif
