/* Chooses the queue whose copy of a job counts for its job set. All other
 * receivers get ordinary copies. Private to broker/state/routing/.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_SET_QUEUE_H
#define BROKER_STATE_ROUTING_SET_QUEUE_H

#include "broker/state/routing/deliver.h"
#include "broker/state/routing/route.h"

/* Promises the job to one of the first `groups` of m->group_ids. Otherwise it
 * returns false, and `refusal` says why unless that queue is full. */
bool set_queue_promise(struct routing *r, uint64_t set, size_t groups,
                       struct route_result *refusal);

#endif
