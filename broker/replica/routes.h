/* The node's routes: the filters that the state machine and the local workers
 * want, and the epochs in which changes reach the workers' routers.
 * Private to broker/replica. Owner: the cluster thread. */
#ifndef BROKER_REPLICA_ROUTES_H
#define BROKER_REPLICA_ROUTES_H

#include "base/hashmap.h"
#include "broker/filter/index.h"
#include "broker/replica/replica.h"

/* What the node's own connections and the machine say of one filter. Value of
 * replica_routes.index. */
struct replica_route {
    uint64_t workers; /* of this node that have subscriptions */
    uint64_t nodes;   /* from the machine, self included */
    bool durable;     /* from the machine */
    bool changed;     /* on the list of changes for the next epoch */
};

struct replica_routes {
    struct filter_index *index;
    struct replica_change {
        struct filter_node *node;
        uint64_t told; /* workers whose routers hold something of it */
    } *changed;
    size_t changed_count, changed_cap;
    struct filter_matches matches;
    uint64_t epoch; /* of the last routes sent */
    struct replica_epoch {
        uint64_t epoch;
        uint64_t before;  /* index of the last entry that it does not cover */
        unsigned waiting; /* workers that have not answered */
    } *epochs;            /* ring of those outstanding, in order */
    size_t epoch_first, epoch_count, epoch_cap;
    uint64_t epoch_done; /* all up to this one are answered */
    uint64_t flushed;    /* index up to which epochs cover all changes */
    uint64_t published;
    struct u64map rotors;  /* group id -> struct share_rotor */
    struct u64map rooms;   /* member id -> struct share_room */
    struct u64map foreign; /* a set: members with exchange_route.foreign */
};

/* A worker has its first subscription of `filter` (no $share prefix), or lost
 * its last; appends COMMAND_INTEREST changes for the log to `interest` when the
 * node's own wish changed (not on a cluster of one); returns how many. */
uint32_t replica_interest(struct replica *r, unsigned worker,
                          struct bytes filter, bool add, struct buf *interest);
void replica_route_changed(struct replica *r, struct bytes filter,
                           uint64_t nodes, bool durable);
void replica_group_changed(struct replica *r, const struct group *g,
                           const struct group_member *m, bool joined);
/* Tells the workers of members whose admission has changed. Linear in the
 * groups and their members. */
void replica_review_foreign_members(struct replica *r);
/* Workers of this node with plain subscriptions that match. */
uint64_t replica_workers_for(struct replica *r, struct bytes topic);
/* Puts the changes into the routes items, and opens an epoch if there are any.
 * Not in the midst of an entry, whose routes may be incomplete. */
void replica_routes_post(struct replica *r);
/* End of turn: the same, and the epochs then cover all applied entries. */
void replica_routes_flush(struct replica *r);
void replica_routes_answered(struct replica *r, struct exchange_routes *x);
/* Whether the workers have confirmed all epochs up to this one. An epoch that
 * is not open yet is not waited for, so post the changes first. */
bool replica_routes_confirmed(const struct replica *r, uint64_t epoch);
/* The next epoch includes all workers, so that they also confirm the items that
 * were posted to them before. */
void replica_routes_include_all(struct replica *r);
/* For cluster_events.barrier_done; `ctx` is the replica. */
void replica_barrier_done(void *ctx, uint64_t cookie, bool ok);
/* A new machine: forget what the old one said. */
void replica_routes_reset(struct replica *r);
/* Proposes the interest of all filters anew (new incarnation). */
void replica_interest_announce(struct replica *r);
void replica_routes_close(struct replica *r);
struct share_room *replica_room(struct replica *r, uint64_t member);

#endif
