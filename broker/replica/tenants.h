/* The tenants' shares of this node's memory and disk. Those differ between
 * nodes, so growth is refused before it is proposed.
 * Owner: the cluster thread. */
#ifndef BROKER_REPLICA_TENANTS_H
#define BROKER_REPLICA_TENANTS_H

#include "broker/state/ground/command.h"
#include "broker/state/quota/refusals.h"

struct exchange_subscribe;
struct replica;
struct user_connections;

struct quota_node replica_quota_node(struct replica *r);

/* A lone user may be near or beyond its share of memory or disk when a second
 * login arrives. For a day, it may then use its share of what was still free.
 * This follows the node while there is one login, and then stands still. */
struct share_grace {
    uint64_t memory_floor, disk_floor; /* see quota_space.grace_floor */
    uint64_t until_ms;                 /* cluster time */
};
/* Milliseconds that are left of a grace period; 0 if there is none. */
uint64_t replica_share_grace_ms(struct replica *r, enum quota_bound bound);
/* NULL on a node without workers. */
struct user_connections *replica_user_connections(const struct replica *r);

/* The rest is private to broker/replica. These two return the cause of a
 * refusal, or NULL. It is valid until the next refusal. */
const struct quota_refusal *
replica_tenant_refuses_publish(struct replica *r,
                               const struct command_publish *p);
const struct quota_refusal *
replica_tenant_refuses_open(struct replica *r, const struct command_open *open);
/* False if no message of this size can be refused. */
bool replica_tenants_are_tight(struct replica *r, size_t bytes);
/* Marks the new filters that are refused, and charges those that the state
 * machine will not know. Call once for each request, also to unsubscribe. */
void replica_tenant_admit_filters(struct replica *r,
                                  struct exchange_subscribe *x);
/* Call when a setting has changed. */
void replica_tenants_note_setting(struct replica *r, struct bytes name);
/* Call in each turn. */
void replica_tenants_step(struct replica *r);

#endif
