/* Pauses and resumes the input of a session.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CORE_HOLD_H
#define BROKER_SESSION_CORE_HOLD_H

#include "broker/session/core/session_state.h"
#include "broker/session/session.h"

/* Stops the session's input, or gives another reason why it is stopped; it is
 * resumed by hold_release*(). */
int hold_session(struct session *s, enum session_hold why,
                 enum session_taken how);
void hold_release(struct session *s);
void hold_release_all(struct session_host *h, enum session_hold why);
void hold_forget(struct session *s);

#endif
