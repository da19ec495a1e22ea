/* Handles the result of OPEN and sends CONNACK.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CONTROL_CONNACK_H
#define BROKER_SESSION_CONTROL_CONNACK_H

#include "broker/session/session.h"

void connect_opened(struct session_host *h, struct exchange_opened *o);

#endif
