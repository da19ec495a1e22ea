#include "broker/session/core/session_state.h"

#include "base/mem.h"
#include "broker/session/core/reply.h"
#include "broker/session/session.h"

struct session *session_by_conn(const struct session_host *h, uint64_t conn)
{
    return u64map_get(&h->by_conn, conn);
}

struct session *session_connected(const struct session_host *h, uint64_t conn,
                                  uint64_t id)
{
    struct session *s = session_by_conn(h, conn);
    bool found = s != NULL && s->state == SESSION_CONNECTED;
    return found && (id == 0 || s->id == id) ? s : NULL;
}

struct session_extra *session_extra(struct session *s)
{
    if (s->extra == NULL) {
        s->extra = mem_zalloc(1, sizeof(*s->extra));
    }
    return s->extra;
}

void session_closing(struct session *s)
{
    s->state = SESSION_CLOSING;
    s->plain = false;
}

void session_end(struct session *s, uint8_t reason)
{
    if (s->state == SESSION_CLOSING) {
        return;
    }
    if (s->state == SESSION_CONNECTED) {
        reply_disconnect(s, reason);
    } else if (s->state != SESSION_NEW) {
        reply_refusal(s, s->version, reason);
    }
    s->reason = reason;
    session_closing(s);
    s->host->close(s->connection, reason);
}

const char *session_cause(const struct session *s, uint8_t reason)
{
    if (s->lost) {
        return "connection closed without DISCONNECT";
    }
    if (s->extra != NULL && s->extra->cause != NULL) {
        return s->extra->cause;
    }
    return reason == REASON_SUCCESS ? "client sent DISCONNECT"
                                    : reason_text(reason);
}
