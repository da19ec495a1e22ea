/* The part of a session's input that does not come from its connection.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_DISPATCH_INPUT_H
#define BROKER_SESSION_DISPATCH_INPUT_H

#include "broker/session/session.h"

/* Handles the deferred packets (core/deferred.h) whose wait is over. */
void input_run_deferred(struct session_host *h);

#endif
