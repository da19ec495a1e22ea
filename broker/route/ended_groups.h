/* The groups in memory that have lately lost their last member. The first
 * message that such a group misses is reported for an alarm. They have their
 * own index, so that they change no route. Owner: the router's worker. */
#ifndef BROKER_ROUTE_ENDED_GROUPS_H
#define BROKER_ROUTE_ENDED_GROUPS_H

#include "base/report/memory_groups.h"
#include "broker/filter/index.h"

struct exchange_route;
struct router;

/* Zeroed is empty. */
struct ended_groups {
    size_t count;
    struct filter_index *index; /* a value counts the filter's groups */
    struct filter_matches found;
    struct ended_group {
        uint64_t id;
        uint64_t name_hash; /* a group may return with another id */
        struct filter_node *filter;
        uint64_t expires_ms; /* 0 until the router's next message sets it */
    } v[MEMORY_GROUPS_MAX]; /* the oldest first, which a further one replaces */
};

struct ended_groups *router_ended_groups(struct router *r);

void ended_groups_add(struct ended_groups *all,
                      const struct exchange_route *route);
/* Does nothing if the route's group is not among them. */
void ended_groups_remove(struct ended_groups *all,
                         const struct exchange_route *route);
/* Reports and removes the groups that match the topic of a message at QoS 1
 * or 2. `all` must not be empty. `now_ms` is cluster time. */
void ended_groups_note_message(struct ended_groups *all, struct bytes topic,
                               uint64_t now_ms);
void ended_groups_close(struct ended_groups *all);

#endif
