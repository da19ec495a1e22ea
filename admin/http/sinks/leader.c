#include "admin/http/sinks/leader.h"

#include "admin/http/dispatch/dispatch.h"
#include "broker/mqtt/levels.h"
#include "broker/state/model/sinks.h"

bool sink_request_is_local(struct request *q)
{
    const struct cluster_status *status = &q->http->status;
    if (status->leader != 0 && status->level < SINK_LEVEL) {
        return true; /* there are none, and the leader may not know the route */
    }
    return request_is_on_leader(q);
}
