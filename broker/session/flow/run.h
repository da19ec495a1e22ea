/* The fast path for bursts of QoS 0 messages: see run.c.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_FLOW_RUN_H
#define BROKER_SESSION_FLOW_RUN_H

#include "broker/mqtt/message.h"
#include "broker/session/core/session_state.h"
#include "broker/session/session.h"

/* Takes the PUBLISHes at the front of `in` that form a run; returns their size
 * in bytes, 0 when there is none, and in *taken how to go on. */
size_t run_take(struct session *s, struct bytes in, int *taken);
/* A run of another worker's publisher: the payload is its packets. */
void run_forwarded(struct session_host *h, const struct message *m, bool v5);

#endif
