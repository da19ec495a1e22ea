/* The life cycle of struct publisher, and the backpressure that follows each
 * routed message.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_FLOW_PUBLISHER_H
#define BROKER_SESSION_FLOW_PUBLISHER_H

#include "base/list.h"
#include "base/mem.h"
#include "broker/session/core/hold.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/session_state.h"
#include "broker/session/flow/backpressure.h"
#include "broker/session/flow/forward.h"

static inline struct publisher *publish_state(struct session *s)
{
    if (s->publisher == NULL) {
        s->publisher = mem_zalloc(1, sizeof(*s->publisher));
        s->publisher->session = s;
        list_init(&s->publisher->hold_link);
        s->publisher->log_index = host_state(s->host)->opened;
    }
    return s->publisher;
}

INLINED int go_on(struct session *s)
{
    struct host_state *st = host_state(s->host);
    if (retries_have_publisher(&st->retries, s->id)) {
        return hold_session(s, HOLD_GROUP_LINK, TAKEN_HOLD);
    }
    if (notices_any(&st->notices) && backpressure_obey_notice(s)) {
        return TAKEN_HOLD;
    }
    if (s->publisher->forwarded > FORWARD_BYTES_MAX) {
        return hold_session(s, HOLD_FORWARD, TAKEN_HOLD);
    }
    if (st->pause.subscriber != 0) {
        return backpressure_pause(s);
    }
    return TAKEN;
}

/* After a message was routed: goes on, or holds the publisher. */
int publish_routed(struct session *s);
void publish_close(struct session *s);

#endif
