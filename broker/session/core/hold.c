#include "broker/session/core/hold.h"

#include "base/list.h"
#include "broker/session/core/deferred.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/session_state.h"
#include "broker/session/session.h"

int hold_session(struct session *s, enum session_hold why,
                 enum session_taken how)
{
    list_remove(&s->hold_link);
    s->hold = (uint8_t)why;
    list_push_back(&host_state(s->host)->held[why], &s->hold_link);
    s->host->hold(s->connection); /* again: it may be let in now */
    return (int)how;
}

void hold_forget(struct session *s)
{
    s->hold = HOLD_NONE;
    list_remove(&s->hold_link);
}

void hold_release(struct session *s)
{
    if (s->hold == HOLD_NONE) {
        return;
    }
    if (s->hold != HOLD_DEFERRED) {
        deferred_wake(s);
    }
    hold_forget(s);
    s->host->resume(s->connection);
}

void hold_release_all(struct session_host *h, enum session_hold why)
{
    struct list now;
    list_init(&now);
    list_splice_back(&now, &host_state(h)->held[why]);
    while (!list_empty(&now)) {
        hold_release(container_of(now.next, struct session, hold_link));
    }
}
