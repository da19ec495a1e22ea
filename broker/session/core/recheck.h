/* Authorizes a connection's cached permission to publish again, in the
 * background. The permission holds until a source denies it, so neither a slow
 * source nor its outage affects the client. Timers drive this, so that an idle
 * client loses a permission before its next message.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CORE_RECHECK_H
#define BROKER_SESSION_CORE_RECHECK_H

#include "broker/session/core/session_state.h"

/* Pending requests of a node, rounded up for each worker. Further ones wait, so
 * that they cannot crowd logins out of a plugin's queue. */
#define RECHECK_PENDING_MAX 16U
/* Idle connections that a node checks in a second, rounded up likewise. Further
 * ones skip their turn, so that an idle fleet puts no load on the source. */
#define RECHECK_IDLE_RATE_MAX 16U

/* The publisher has cached its first permission for a topic. The message has
 * not been counted yet. */
void recheck_restart(struct session *s);
/* In each iteration: sends the requests that are due. */
void recheck_run(struct session_host *h);
void recheck_answered(struct session_host *h, const struct exchange_access *x);
/* The session must have its `extra`. */
void recheck_close(struct session *s);

#endif
