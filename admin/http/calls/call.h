/* One call of POST /request: it subscribes to the reply, publishes its message
 * once, and waits. Owner: the admin thread. */
#ifndef ADMIN_HTTP_CALLS_CALL_H
#define ADMIN_HTTP_CALLS_CALL_H

#include "admin/http/core/request.h"
#include "broker/mqtt/message.h"

/* Returns the body of the response with status 200. */
typedef json_t *call_format_fn(const struct message *reply,
                               struct bytes request_id);

struct call_options {
    /* It has the Response Topic and the Correlation Data already. */
    struct message_parts message;
    struct bytes response_topic, correlation;
    bool has_qos; /* else a queue raises the QoS to 1 */
    uint64_t timeout_ms;
    uint64_t expiry_ms; /* from now; at most the time-out */
    call_format_fn *format;
    struct bytes request_id; /* only for `format` */
};

/* Answers the request, now or later. Copies the options, and frees the
 * request's body. The calls of a node may use half of the HTTP connections that
 * it keeps alive, and 64 MiB for unsent messages. One tenant, or one caller
 * without a tenant, may use half of each. Beyond that, the status is 429. */
void call_start(struct request *q, const struct call_options *opt);

#endif
