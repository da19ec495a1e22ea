#include "broker/session/control/startup.h"

#include "broker/session/control/apart.h"
#include "broker/session/control/connect.h"
#include "broker/session/core/audit.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/rights.h"

/* Pending logins of a node. All at once would overflow the plugins' queues,
 * and be refused as busy. */
#define LOGINS_PENDING_MAX 256U

void startup_tick(struct session_host *h)
{
    const bool apart = apart_now(h);
    bool overdue = apart;
    LIST_FOREACH_SAFE (it, &host_state(h)->held[HOLD_STARTUP]) {
        struct session *s = container_of(it, struct session, hold_link);
        if (s->state != SESSION_CLOSING &&
            (apart || h->now_ms >= s->connecting->deadline_ms)) {
            uint8_t reason =
                apart ? apart_reason(s) : REASON_SERVER_UNAVAILABLE;
            session_extra(s)->cause = "this node is still starting";
            audit_connect(s, AUDIT_REFUSED, reason);
            session_end(s, reason);
            overdue = true;
        }
    }
    if (overdue && h->startup == SESSION_STARTUP_WAITING) {
        h->startup = SESSION_STARTUP_OVERDUE;
    }
}

static unsigned free_login_slots(const struct session_host *h)
{
    unsigned slots = (LOGINS_PENDING_MAX + h->workers - 1) / h->workers;
    LIST_FOREACH_LINK (it, &host_state(h)->held[HOLD_ACCESS]) {
        if (--slots == 0) {
            break;
        }
    }
    return slots;
}

void startup_release(struct session_host *h)
{
    struct list *held = &host_state(h)->held[HOLD_STARTUP];
    if (h->startup != SESSION_STARTUP_DONE || list_empty(held)) {
        return;
    }
    rights_refresh(h);
    unsigned slots = free_login_slots(h);
    LIST_FOREACH_SAFE (it, held) {
        struct session *s = container_of(it, struct session, hold_link);
        if (slots == 0) {
            return;
        }
        if (s->state != SESSION_CLOSING) {
            connect_after_startup(s);
            slots -= s->hold == HOLD_ACCESS ? 1 : 0;
        }
    }
}
