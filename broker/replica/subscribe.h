/* SUBSCRIBE and UNSUBSCRIBE requests that wait for the log, a barrier or the
 * workers' routers.
 * Private to broker/replica. Owner: the cluster thread. */
#ifndef BROKER_REPLICA_SUBSCRIBE_H
#define BROKER_REPLICA_SUBSCRIBE_H

#include "base/hashmap.h"
#include "base/list.h"
#include "broker/replica/replica.h"

/* One SUBSCRIBE or UNSUBSCRIBE on its way. */
struct subscribing {
    struct list link;             /* in one of the replica's lists */
    struct exchange_subscribe *x; /* NULL once it was answered */
    uint64_t taken;               /* log index applied when it came */
    uint64_t epoch;   /* the workers' routers that know of it, once applied */
    uint32_t *logged; /* filters that the SUBSCRIBE command names, in order */
    uint32_t logged_count;
    struct replica_replay *replay; /* see replays.h; may be NULL */
};

struct replica_subscriptions {
    struct list waiting;   /* struct subscribing, for log and barrier */
    struct list postponed; /* struct subscribing, for the next incarnation */
    struct list routing;   /* struct subscribing, for the own workers */
    struct list reads, obsolete_reads; /* see catch_up.h */
    struct u64map barriers;            /* cookie -> struct subscribing */
    uint64_t barrier_cookie;
    struct buf applied; /* epoch, conn and index of each exchange_subscribed */
    struct replica_replays *replays;
};

void replica_subscribe_init(struct replica *r);
void replica_take_subscribe(struct replica *r, struct exchange_subscribe *x);
/* Its commands were applied at index (or there were none). */
void replica_subscribe_applied(struct replica *r, struct subscribing *s,
                               uint64_t index,
                               const struct machine_result *results,
                               uint32_t count);
void replica_subscribe_lost(struct replica *r, struct subscribing *s);
/* The incarnation is closed: nothing is promised that was about to be. */
void replica_subscribe_closed(struct replica *r);
/* A new incarnation, whose interest was announced: on with those that waited
 * for it. */
void replica_subscribe_again(struct replica *r);
void replica_subscribe_barrier(struct replica *r, uint64_t cookie, bool ok);
/* Answers the subscriptions that all workers route by now. */
void replica_subscribe_step(struct replica *r);
void replica_subscribe_close(struct replica *r);

#endif
