/* Says why a client's connection is not read. The names are public, and
 * docs/reference/flow-control.md lists them. Owner: the session's worker. */
#ifndef BROKER_NET_PAUSE_H
#define BROKER_NET_PAUSE_H

#include "broker/session/pause.h"

/* The reasons that the connection itself can have. */
#define PAUSE_BYTE_RATE     "byte_rate"
#define PAUSE_MEMORY        "memory"
#define PAUSE_UNREAD_OUTPUT "unread_output"

#define PAUSES_MAX (SESSION_PAUSES_MAX + 3U)

/* Stores the static names of the present reasons of a worker's session, and
 * returns their number. */
size_t pause_reasons(const struct session *s, const char *names[PAUSES_MAX]);

#endif
