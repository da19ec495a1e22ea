/* Mesh frames whose acknowledgement a publisher waits for.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_FLOW_TICKET_H
#define BROKER_SESSION_FLOW_TICKET_H

#include "broker/session/session.h"

/* One mesh frame whose acknowledgement somebody waits for. */
struct ticket {
    uint64_t conn;
    uint32_t slot;           /* or, unanswered: the topic's hash */
    uint32_t bytes : 31;     /* its part of publisher.meshed */
    uint32_t unanswered : 1; /* QoS 0: only the order of the topic waits */
};

uint64_t ticket_take(struct session_host *h, const struct ticket *t);
/* For a QoS 0 frame to a group's member, which a carried message must not
 * overtake (publish/line.h). It holds up no stored message on its topic. */
uint64_t ticket_take_for_member(struct session *from);

#endif
