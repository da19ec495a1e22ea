/* CONNECTs that arrive before the node has caught up for the first time. Its
 * users, rules and cluster-wide options may be old or missing, so these logins
 * wait unchecked, in HOLD_STARTUP. max_unauthenticated limits their number.
 * broker/limits/connect_rule.h decides when and how a wait ends.
 *
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CONTROL_STARTUP_H
#define BROKER_SESSION_CONTROL_STARTUP_H

#include "broker/session/core/session_state.h"

/* Once a second: ends the waits that are overdue or abandoned. */
void startup_tick(struct session_host *h);
/* In each iteration: ends the other waits that the rule ends. */
void startup_release(struct session_host *h);

#endif
