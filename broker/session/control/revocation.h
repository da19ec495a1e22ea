/* Ends the connections whose login or subscription has been revoked.
 *
 * A login is revoked by a reload of the password file. A subscription is
 * revoked by a source that is not asked on delivery: those that receive (see
 * core/watch.h) are authorized again in the background. Only a denial has an
 * effect. The session keeps its subscriptions and its backlog, but this node
 * does not let the client resume it while the denial lasts.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CONTROL_REVOCATION_H
#define BROKER_SESSION_CONTROL_REVOCATION_H

#include "broker/session/core/session_state.h"

/* Pending requests of a node, rounded up for each worker. Further ones wait, so
 * that they cannot crowd logins out of a plugin's queue. */
#define REVOCATION_PENDING_MAX 8U
/* The revoked sessions that a node remembers. At this limit it forgets them,
 * and finds each again when it next receives. */
#define REVOCATION_SESSIONS_MAX 100000U

/* Before OPEN. SESSION_DENY: the login is revoked, and the cause is set.
 * SESSION_LATER: hold the session, and call this again. */
enum session_decision revocation_admit(struct session *s, bool clean_start);
/* Before CONNACK. Ends a connection that resumes a revoked subscription. */
void revocation_opened(struct session *s, const struct exchange_opened *o);
/* After CONNACK and the plugins' subscriptions, before the first delivery. Ends
 * a connection whose delivery rules deny one of its subscriptions. If an
 * earlier source must be waited for, the background check decides instead. */
void revocation_resumed(struct session *s);

/* In each iteration: checks logins after a reload, and sends due requests. */
void revocation_run(struct session_host *h);
/* False if the reply is to another module's request. */
bool revocation_answered(struct session_host *h, struct exchange_access *x);
void revocation_close(struct session_host *h);

#endif
