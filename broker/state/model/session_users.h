/* The index of sessions by user name: the name's keyed hash and the session's
 * id, at about 23 bytes a session. It lacks the sessions that have ended, have
 * no user name, or are no client's. It is local to the node.
 * Private to broker/state. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_SESSION_USERS_H
#define BROKER_STATE_MODEL_SESSION_USERS_H

#include "broker/state/model/sessions.h"

/* Call these after and before each change of the user name, and of `ended`. */
void session_users_add(struct sessions *ss, const struct session *s);
void session_users_remove(struct sessions *ss, const struct session *s);

struct pair session_users_key(struct bytes username, uint64_t id);

#endif
