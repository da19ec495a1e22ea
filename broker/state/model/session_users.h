/* The index of sessions by user name: the name's keyed hash and the session's
 * id. Each session is also under the empty name, so it takes up to 40 bytes. It
 * lacks those that have ended or are no client's, and is local to the node.
 * Private to broker/state. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_SESSION_USERS_H
#define BROKER_STATE_MODEL_SESSION_USERS_H

#include "broker/state/model/sessions.h"

/* Call these when a session has got its texts, and before it ends. */
void session_users_add(struct sessions *ss, const struct session *s);
void session_users_remove(struct sessions *ss, const struct session *s);
/* Call it before the session gets this user name. */
void session_users_rename(struct sessions *ss, const struct session *s,
                          struct bytes username);

struct pair session_users_key(struct bytes username, uint64_t id);

#endif
