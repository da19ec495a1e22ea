/* The tenants' shares of this node's memory and disk. Those differ between
 * nodes, so growth is refused before it is proposed.
 * Owner: the cluster thread. */
#ifndef BROKER_REPLICA_TENANTS_H
#define BROKER_REPLICA_TENANTS_H

#include "broker/state/ground/command.h"
#include "broker/state/quota/refusals.h"

struct exchange_subscribe;
struct replica;

struct quota_node replica_quota_node(struct replica *r);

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
/* Call in each turn. It records in the log that several logins are present. */
void replica_tenants_step(struct replica *r);

#endif
