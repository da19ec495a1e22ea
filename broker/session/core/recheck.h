/* Authorizes a connection's cached permission to publish again, in the
 * background. The permission holds until a source denies it, so neither a slow
 * source nor its outage affects the client. Timers drive this, so that a client
 * which publishes rarely gets no further message through.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CORE_RECHECK_H
#define BROKER_SESSION_CORE_RECHECK_H

#include "broker/session/core/session_state.h"

/* Pending requests of a node, rounded up for each worker. Further ones wait, so
 * that they cannot crowd logins out of a plugin's queue. */
#define RECHECK_PENDING_MAX 16U

/* The publisher has cached its first permission for a topic. */
void recheck_restart(struct session *s);
/* In each iteration: sends the requests that are due. */
void recheck_run(struct session_host *h);
void recheck_answered(struct session_host *h, const struct exchange_access *x);
/* The session must have its `extra`. */
void recheck_close(struct session *s);

#endif
