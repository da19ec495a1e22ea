#include "broker/session/control/startup.h"

#include "broker/session/control/apart.h"
#include "broker/session/control/connect.h"
#include "broker/session/core/audit.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/reply.h"
#include "broker/session/core/rights.h"

#include <assert.h>

/* Pending logins of a node. All at once would overflow the plugins' queues,
 * and be refused as busy. */
#define LOGINS_PENDING_MAX 256U

static void refuse(struct session *s, uint8_t reason)
{
    session_extra(s)->cause = "this node is still starting";
    audit_connect(s, AUDIT_REFUSED, reason);
    session_end(s, reason);
}

static struct connect_facts facts_of(const struct session *s)
{
    const struct session_access *a = &s->host->access;
    struct packet_connect p;
    int rc = packet_connect_decode(&p, buf_bytes(&s->connecting->packet));
    assert(rc == 0); /* it was decoded before */
    struct connect_facts f = reply_connect_facts(s);
    f.searching = !apart_now(s->host);
    f.will = p.has_will;
    f.persistent = !p.clean_start ||
                   (p.version == MQTT_5_0 && p.properties.session_expiry != 0);
    f.needs_database =
        a->uses_database != NULL && a->uses_database(a->ctx, s->listener);
    /* A client that has left must not take over its session on another node. */
    f.overdue = s->host->now_ms >= s->connecting->deadline_ms ||
                s->connecting->abandoned;
    return f;
}

/* Refuses the client if the rule says so. Returns whether it may log in. */
static bool review(struct session *s)
{
    if (s->state == SESSION_CLOSING) {
        return false;
    }
    const struct connect_facts f = facts_of(s);
    const struct connect_verdict v = connect_rule_decide(&f);
    if (v.action == CONNECT_REFUSE) {
        refuse(s, v.reason);
    } else if (v.action == CONNECT_HOLD && !f.searching &&
               !s->connecting->awaits_catch_up) {
        uint32_t usual_ms = s->host->limits.connect_timeout_ms;
        s->connecting->awaits_catch_up = true;
        s->connecting->deadline_ms +=
            v.hold_ms > usual_ms ? v.hold_ms - usual_ms : 0;
    }
    return v.action == CONNECT_PROCEED;
}

void startup_tick(struct session_host *h)
{
    LIST_FOREACH_SAFE (it, &host_state(h)->held[HOLD_STARTUP]) {
        (void)review(container_of(it, struct session, hold_link));
    }
}

/* Thousands may be waiting. Those that are not reviewed yet are at the end. */
static void review_arrivals(struct list *held)
{
    for (struct list *it = held->prev; it != held;) {
        struct session *s = container_of(it, struct session, hold_link);
        it = it->prev;
        if (s->state != SESSION_CLOSING && s->connecting->awaits_catch_up) {
            return;
        }
        (void)review(s);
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
    if (list_empty(held) || (h->starting && !apart_now(h))) {
        return;
    }
    rights_refresh(h);
    if (h->starting && host_state(h)->apart.catching_up) {
        review_arrivals(held);
        return;
    }
    unsigned slots = free_login_slots(h);
    LIST_FOREACH_SAFE (it, held) {
        struct session *s = container_of(it, struct session, hold_link);
        if (slots == 0) {
            return;
        }
        if (review(s)) {
            connect_after_startup(s);
            slots -= s->hold == HOLD_ACCESS ? 1 : 0;
        }
    }
}
