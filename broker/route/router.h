/* A worker's router: one filter index that holds the worker's own
 * subscriptions and what it must know of everybody else's (which other workers
 * and nodes want a filter, whether a durable session or group does). One lookup
 * per publish answers: who here, who elsewhere, must it take the log.
 *
 * Each worker has its own; nothing is shared or locked. The cluster thread
 * sends changes (exchange_routes); a worker has applied them when it sends the
 * struct back.
 * Owner: the worker. */
#ifndef BROKER_ROUTE_ROUTER_H
#define BROKER_ROUTE_ROUTER_H

#include "base/bytes.h"
#include "base/hashmap.h"
#include "base/list.h"
#include "broker/filter/index.h"
#include "broker/mqtt/share_strategy.h"

#include <stdbool.h>
#include <stdint.h>

struct router;

/* What a session here subscribes to, its part in shared groups too. Embedded in
 * the session; zeroed is nothing. Subscriptions are numbered from 0 to
 * count - 1: when one goes, the last gets its number. */
#define ROUTER_SUBSCRIPTIONS_MAX ((1u << 22) - 1)
struct router_subscriber {
    struct router_place {
        uint32_t filter;   /* filter_node.ref */
        uint32_t position; /* among the filter's receivers */
    } * places;
    uint32_t count, cap;
};

/* One subscription, as a fan-out reads it: those of a filter lie side by side,
 * 16 bytes each. */
struct router_receiver {
    struct router_subscriber *subscriber;
    uint32_t subscription_id; /* 0: none */
    uint32_t number : 22;     /* the subscriber's for it; set by the router */
    uint32_t qos : 2;
    uint32_t retain_handling : 2;
    bool no_local : 1;
    bool retain_as_published : 1;
    bool durable : 1; /* of a session in the machine */
    bool settled : 1; /* all publishers know of it */
    bool applied : 1; /* this node has caught up with its SUBSCRIBE */
    bool raised : 1;  /* durable, and had QoS 0 before */
};

/* A member of a shared group, wherever it is. */
struct router_member {
    uint64_t id, session, node, conn;
    uint64_t identity, since; /* as in struct group_member */
    uint8_t qos;
    bool retain_as_published;
    uint32_t subscription_id;
    struct share_room *room; /* members of this node */
};
struct router_group {
    struct router_group *next, **place; /* of the same filter */
    uint64_t id;
    bool durable, declared;
    bool leftover;    /* it is not among its entry's groups */
    bool limited;     /* see struct exchange_route */
    bool sink;        /* it stores QoS 0 messages too */
    uint8_t strategy; /* enum share_strategy */
    uint8_t priority;
    uint16_t prefetch;
    struct buf key;   /* of SHARE_HASH_TOPIC: name of a user property */
    struct buf full;  /* $share/NAME/FILTER or $queue/FILTER */
    struct share_rotor *rotor;
    struct router_keys *keys;      /* of strategies that always choose alike */
    struct router_member *members; /* by id */
    size_t member_count, member_cap;
    struct u64map foreign; /* a set: sessions with exchange_route.foreign */
};

/* Value of a filter. Most have one receiver, which lies within. */
struct router_entry {
    union {
        struct router_receiver one;
        struct {
            struct router_receiver *v;
            uint32_t cap;
            uint32_t durable; /* receivers that are, with QoS >= 1 */
        } many;               /* when receiver_count > 1 */
    };
    uint32_t receiver_count;
    uint32_t durable_groups : 31;
    bool durable : 1; /* told by the cluster thread */
    uint64_t nodes;   /* other nodes */
    uint64_t workers; /* other workers of this node */
    struct router_group *groups;
};

static inline const struct router_receiver *
router_receivers(const struct router_entry *e)
{
    return e->receiver_count > 1 ? e->many.v : &e->one;
}

struct router *router_create(unsigned worker, uint64_t self_node);
void router_destroy(struct router *r);
/* The node id may be learned later. */
void router_set_node(struct router *r, uint64_t self_node);

/* Whether a subscription's full name joins a group or a stream. */
bool router_is_name(struct bytes full);
/* Adds a subscription by its full name, which is new to the subscriber, with
 * the options of `o`. True if it is the first one here of a filter that others
 * must know of. What begins with $share or $queue is only kept: no message has
 * such a topic. */
bool router_add(struct router *r, struct bytes full,
                struct router_subscriber *s, const struct router_receiver *o);
/* True if it was the last one here of a filter that others know of. */
bool router_remove(struct router *r, struct router_subscriber *s,
                   uint32_t number);

/* The number of the subscription of that name; ROUTER_NONE: there is none.
 * Looks through the receivers of the filter or the filters of the subscriber,
 * whichever are fewer. */
#define ROUTER_NONE UINT32_MAX
uint32_t router_find(const struct router *r, const struct router_subscriber *s,
                     struct bytes full);
/* Its options, and its full name if `full` is not NULL: valid until the next
 * change. */
const struct router_receiver *
router_subscription(const struct router *r, const struct router_subscriber *s,
                    uint32_t number, struct bytes *full);
/* Subscription id, QoS or another option changed (SUBSCRIBE again with the same
 * filter). */
void router_change(struct router *r, struct router_subscriber *s,
                   uint32_t number, const struct router_receiver *o);

/* Applies changes from the cluster thread. */
struct exchange_routes;
void router_update(struct router *r, const struct exchange_routes *changes);

/* All entries that match; the array is the router's and valid until the next
 * call of any router function. */
struct router_match {
    struct router_entry *const *entries;
    size_t count;
    uint64_t nodes, workers; /* union */
    bool durable;            /* a durable subscription or durable group */
    bool sink;               /* a sink's group, which QoS 0 reaches too */
    bool groups;             /* some entry has groups */
    bool receivers;          /* some entry has receivers here */
    const struct router_entry *only; /* that has; NULL where several have */
};
const struct router_match *router_match(struct router *r, struct bytes topic);
/* The same, for topics that often repeat; see filter_index_rematch(). */
const struct router_match *router_rematch(struct router *r, struct bytes topic);
/* See filter_index_prefetch(). */
void router_prefetch(const struct router *r, const struct bytes *topics,
                     size_t count);

/* Changes whenever any match might change: caches keyed by topic compare it. */
uint64_t router_generation(const struct router *r);
/* Of messages: without the names of sessions' parts in groups. */
size_t router_filters(const struct router *r);
/* Plain subscriptions of transient sessions here: nobody else knows them. */
size_t router_transients(const struct router *r);
size_t router_transients_at(const struct router *r, uint8_t qos);

/* What a choice depends on beside the group. */
struct router_choice {
    uint64_t live;  /* nodes that may be chosen, by id bit */
    uint64_t draw;  /* a random number */
    uint64_t key;   /* of the hash strategies (share_key.h) */
    uint32_t tries; /* so many that were chosen before could not have it */
};
/* Whether router_pick() reads the choice's `draw` for this group. */
static inline bool router_pick_draws(const struct router_group *g)
{
    return g->rotor == NULL || g->strategy == SHARE_RANDOM;
}
/* Chooses a member of a transient group for one message: the group's strategy
 * over all members of the cluster, passing over members that are offline, whose
 * node is not in `live`, or, on this node, whose window is full (but for
 * SHARE_STICKY and the hash strategies). Falls back to members with full
 * windows; NULL when nobody is online. SHARE_LEAST_INFLIGHT compares 64
 * members of this node, the hash strategies all when a key is new. */
const struct router_member *router_pick(const struct router *r,
                                        const struct router_group *g,
                                        const struct router_choice *c);

/* Has a transient group a member at QoS 1 or 2 on this node? Linear in the
 * members of all groups. */
bool router_has_transient_member(const struct router *r);
/* The group of that id; NULL: it is not known here. */
const struct router_group *router_group(const struct router *r, uint64_t id);
/* Whether its strategy sends related messages to the same member. */
bool router_group_is_affine(const struct router_group *g);
/* Its member of that id, wherever it is; NULL: there is none. */
const struct router_member *router_member_get(const struct router_group *g,
                                              uint64_t id);
/* For what others have chosen, a member of the group on this node: first
 * `preferred`, else the next with room; NULL when none is here. */
const struct router_member *router_member_here(const struct router *r,
                                               const struct router_group *g,
                                               uint64_t preferred);
/* The same for what came from another node, which does not know who is the
 * least loaded here. */
const struct router_member *router_member_arrived(const struct router *r,
                                                  const struct router_group *g,
                                                  uint64_t preferred);

/* The topic filter of a stream, until the next update; empty if it is unknown.
 */
struct bytes router_stream_filter(const struct router *r, struct bytes name);

#endif
