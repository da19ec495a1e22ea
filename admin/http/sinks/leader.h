/* Passes requests about sinks to the leader. Owner: the admin thread. */
#ifndef ADMIN_HTTP_SINKS_LEADER_H
#define ADMIN_HTTP_SINKS_LEADER_H

#include "admin/http/core/context.h"

/* True if this node is to handle the request. Otherwise it has been forwarded
 * or answered. The cluster status must be fresh. */
bool sink_request_is_local(struct request *q);

#endif
