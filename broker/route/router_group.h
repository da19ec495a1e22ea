/* Shared groups as a worker sees them: who the members are, and whose turn it
 * is. Private to the router.
 * Owner: the worker. */
#ifndef BROKER_ROUTE_ROUTER_GROUP_H
#define BROKER_ROUTE_ROUTER_GROUP_H

#include "base/hashmap.h"
#include "broker/route/router.h"

struct exchange_route;

/* Both take their own references to rotor and rooms. */
struct router_group *router_group_create(uint64_t id);
void router_group_free(struct router_group *g);

/* Joins, or replaces the member of the same id. */
void router_group_join(struct router_group *g,
                       const struct exchange_route *route);
void router_group_leave(struct router_group *g, uint64_t member);
/* Durability, strategy, key and rotor as `route` tells them. */
void router_group_settings(struct router_group *g,
                           const struct exchange_route *route);

/* Where the first member stands whose id is not below `id`. */
size_t router_group_position(const struct router_group *g, uint64_t id);

/* Whom keys were given to last: forgotten whenever the group changes. */
#define ROUTER_KEYS 256u
struct router_keys {
    uint64_t live; /* nodes, as it was then */
    struct {
        uint64_t key;
        uint64_t at; /* the member's position + 1; 0: nothing is known */
    } v[ROUTER_KEYS];
    /* In a large group: the member of each key, up to SHARE_KEYS. */
    struct u64map all;
};

/* router_pick.c; `self` is this node. See router_pick(), router_member_here()
 * and router_member_arrived(). */
const struct router_member *router_group_pick(const struct router_group *g,
                                              uint64_t self,
                                              const struct router_choice *c);
const struct router_member *router_group_here(const struct router_group *g,
                                              uint64_t self,
                                              uint64_t preferred);
/* The least loaded one here, of equal ones the first behind `preferred`. */
const struct router_member *router_group_least(const struct router_group *g,
                                               uint64_t self,
                                               uint64_t preferred);

#endif
