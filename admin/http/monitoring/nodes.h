/* Per-node resources of the API. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_NODES_H
#define ADMIN_HTTP_MONITORING_NODES_H

#include "admin/http/core/context.h"

/* Of a path whose parameter 0 is a node: `here` answers for this one, with
 * `now` up to date; others answer themselves. */
void node_answer(struct request *q, void (*here)(struct request *q));
/* Resident bytes of this process. */
uint64_t nodes_memory_used(void);

#endif
