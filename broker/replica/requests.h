/* RPCs between nodes: passes each to the exchange of ticket keys, or to the
 * callbacks of replica_on_request() and replica_request().
 * Owner: the cluster thread. */
#ifndef BROKER_REPLICA_REQUESTS_H
#define BROKER_REPLICA_REQUESTS_H

#include "base/bytes.h"

/* For struct cluster_events; `ctx` is the replica. */
void replica_handle_request(void *ctx, uint64_t node, uint64_t request_id,
                            struct bytes body);
void replica_handle_answer(void *ctx, uint64_t cookie, bool ok,
                           struct bytes body);

#endif
