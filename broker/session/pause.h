/* Says why a session takes no input, for broker/net/pause.h. Owner: the
 * session's worker. */
#ifndef BROKER_SESSION_PAUSE_H
#define BROKER_SESSION_PAUSE_H

#include <stddef.h>

struct session;

#define SESSION_PAUSES_MAX 2U

/* Stores the static names of its present reasons, and returns their number. */
size_t session_pauses(const struct session *s,
                      const char *names[SESSION_PAUSES_MAX]);
/* session_peer.connection */
void *session_connection(const struct session *s);

#endif
