/* Decodes and authorizes a SUBSCRIBE or UNSUBSCRIBE, which subscribe_begin()
 * then carries out. Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CONTROL_SUBSCRIBE_REQUEST_H
#define BROKER_SESSION_CONTROL_SUBSCRIBE_REQUEST_H

#include "broker/session/core/session_state.h"

struct subscribe_request {
    struct bytes filters;    /* as in the packet, after the plugins' changes */
    struct bytes properties; /* the validated list */
    /* One byte for each filter, 0 if it is denied. Empty: all are allowed. */
    struct bytes decisions;
    uint32_t count; /* of filters */
    uint32_t subscription_id;
    uint16_t id;
    uint8_t refusal; /* a reason code for all filters, or 0 */
    bool remove;     /* UNSUBSCRIBE */
};

/* Returns TAKEN, TAKEN_NOT with a hold, or a negated reason code. After TAKEN,
 * `out` has views of the packet and of buffers that last until
 * subscribe_request_forget(), which must precede the next packet. */
int subscribe_request_read(struct subscribe_request *out, struct session *s,
                           uint8_t type, struct bytes body);
void subscribe_request_forget(struct session *s);

/* Whether it has to wait for the client's earlier packets: a filter may match a
 * message that is not delivered yet, or it changes a membership of a group,
 * whose jobs those packets may complete. */
bool subscribe_request_is_related(struct session *s,
                                  const struct subscribe_request *r);

/* The bytes that a copy needs at `data`. */
size_t subscribe_request_size(const struct subscribe_request *r);
void subscribe_request_copy(struct subscribe_request *to,
                            const struct subscribe_request *from,
                            uint8_t *data);

#endif
