#include "admin/http/sinks/leader.h"

#include "admin/http/core/dispatch.h"
#include "admin/http/core/peers.h"
#include "broker/state/sinks.h"

/* A change waits for a commit and for the routers of all nodes. */
#define FORWARD_TIMEOUT_MS (REQUEST_TIMEOUT_MS - 500u)

bool sink_request_is_local(struct request *q)
{
    const struct cluster_status *status = &q->http->status;
    if (status->leader != 0 && status->level < SINK_LEVEL) {
        return true; /* there are none, and the leader may not know the route */
    }
    if (q->client != NULL && status->leader != 0 &&
        status->leader != http_self(q->http)) {
        peers_forward_within(q, status->leader, FORWARD_TIMEOUT_MS);
        return false;
    }
    return request_is_on_leader(q);
}
