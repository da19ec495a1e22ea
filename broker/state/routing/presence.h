/* Presence events: a JSON message for each connection that gets a session, and
 * one when it lets go of it. They are made while the log is applied, so they
 * are as durable as any message, and a client id's events alternate.
 *
 * They go to the sinks of model/presence_sinks.h only. Without such a sink,
 * these functions return at once. A session that a cluster of one began outside
 * the log has no events. Private to broker/state/.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_PRESENCE_H
#define BROKER_STATE_ROUTING_PRESENCE_H

#include "broker/state/model/sessions.h"

/* A longer client id or user name is cut, and the event says so. Bytes. */
#define PRESENCE_TEXT_MAX MESSAGE_NAME_MAX

/* After session_attach(). */
void presence_connected(struct machine *m, struct session *s);
/* Before session_detach(). `closed` is NULL if the session's node is down. */
void presence_disconnected(struct machine *m, const struct session *s,
                           const struct command_closed *closed);

#endif
