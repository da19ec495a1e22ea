/* What other handlers need of a session's ownership.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_COMMANDS_OPEN_H
#define BROKER_STATE_COMMANDS_OPEN_H

#include "broker/state/model/sessions.h"

/* The client's session, or NULL. One that the log does not know is ended. */
struct session *machine_logged_session(struct machine *m,
                                       struct bytes client_id);
/* The node of an attached session is gone: as its CLOSED without DISCONNECT. */
void machine_session_lost(struct machine *m, struct session *s);

#endif
