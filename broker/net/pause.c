#include "broker/net/pause.h"

#include "broker/net/connection_private.h"

size_t pause_reasons(const struct session *s, const char *names[PAUSES_MAX])
{
    const struct connection *c = session_connection(s);
    size_t count = session_pauses(s, names);
    if (c->throttled) {
        names[count++] = PAUSE_BYTE_RATE;
    }
    if (c->starved) {
        names[count++] = PAUSE_MEMORY;
    }
    if (c->stalled) {
        names[count++] = PAUSE_UNREAD_OUTPUT;
    }
    return count;
}
