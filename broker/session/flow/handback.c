#include "broker/session/flow/handback.h"

#include "base/counter.h"
#include "broker/mqtt/message.h"
#include "broker/session/containers/inflight.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/session_state.h"
#include "broker/session/flow/jobs.h"
#include "broker/session/flow/joining.h"
#include "broker/session/flow/returns.h"
#include "broker/session/flow/window.h"
#include "broker/session/session.h"
#include "broker/state/ground/command.h"

#include <assert.h>

void handback_disconnect(struct session *s)
{
    if (s->state != SESSION_CONNECTED) {
        return;
    }
    if (consumer_of(s) != NULL) {
        consumer_of(s)->blocked = true;
    }
    session_extra(s)->cause =
        "too many deliveries timed out without an acknowledgement";
    counter_add(COUNTER_CLIENT_CLOSED_UNACKNOWLEDGED, 1);
    session_end(s, REASON_QUOTA_EXCEEDED);
}

/* ---- revoked */

/* `ctx` is the EXCHANGE_REVOKE. */
static bool drop_if_revoked(struct session *s, const struct window_item *item,
                            const void *ctx)
{
    const struct exchange_delivery *x = ctx;
    if (x->group != 0) {
        return item->group == x->group && item->entry == x->seq;
    }
    if (item->kind != INFLIGHT_DURABLE || item->seq != x->seq) {
        return false;
    }
    returns_add(s, x->seq, COMMAND_ACK_REFUSED);
    return true;
}

static struct inflight_entry *find_sent(const struct session *s,
                                        const struct exchange_delivery *x)
{
    struct inflight_entry *e = NULL;
    if (x->group == 0) {
        e = window_find(s, command_delivery_id(x->seq));
        return e != NULL && e->kind == INFLIGHT_DURABLE && e->seq == x->seq &&
                       !e->revoked
                   ? e
                   : NULL;
    }
    uint32_t cursor = 0;
    while (s->receiver != NULL &&
           (e = inflight_next(&s->receiver->outgoing, &cursor)) != NULL) {
        if (e->kind == INFLIGHT_SHARED && !e->revoked &&
            e->shared->group == x->group && e->shared->entry == x->seq) {
            return e;
        }
    }
    return NULL;
}

void handback_count_revoked(struct session *s, struct inflight_entry *e)
{
    struct receiver *r = s->receiver;
    e->revoked = true;
    r->revoked++;
    if (r->revoked >= REVOKED_MAX || r->revoked * 2 >= s->client_receive_max) {
        handback_disconnect(s);
    }
}

bool handback_count_spared(struct session *s, struct inflight_entry *e)
{
    e->revoked = true;
    if (++s->receiver->revoked < JOB_FAILED_MAX) {
        return true;
    }
    if (s->state == SESSION_CONNECTED) {
        session_extra(s)->cause = "too many failed jobs were not acknowledged";
        counter_add(COUNTER_CLIENT_CLOSED_UNACKNOWLEDGED, 1);
        session_end(s, REASON_QUOTA_EXCEEDED);
    }
    return false;
}

static void revoke_sent(struct session *s, struct inflight_entry *e)
{
    window_leave(s, e, false);
    window_update(s);
    if (e->kind == INFLIGHT_SHARED) {
        message_unref(e->shared->message);
        e->shared->message = NULL;
    }
    handback_count_revoked(s, e);
}

void handback_revoke(struct session *s, const struct exchange_delivery *x)
{
    assert(x->kind == EXCHANGE_REVOKE && x->seq != 0);
    struct inflight_entry *e = find_sent(s, x);
    if (e != NULL) {
        revoke_sent(s, e);
    } else if (!jobs_revoke(s, x)) {
        window_remove_if(s, drop_if_revoked, x);
        joining_revoke(s, x);
    }
    window_pump(s);
}

/* ---- the connection ends */

static bool return_if_stored(struct session *s, const struct window_item *item,
                             const void *ctx)
{
    if (item->entry != 0) {
        returns_group(s->host, item->group, item->entry, s->id,
                      COMMAND_ACK_GROUP_UNSENT);
    }
    return item->entry != 0;
}

void handback_unsent(struct session *s)
{
    window_remove_if(s, return_if_stored, NULL);
    joining_close(s);
}

bool session_host_drain(struct session_host *h)
{
    struct host_state *st = host_state(h);
    bool began = st->draining;
    st->draining = true;
    /* Each acknowledgement lets the machine assign another delivery. Those have
     * arrived, and can be handed back, once the acknowledgements are applied.
     */
    return st->shared_unacked == 0 &&
           (!began || (st->acks_flying == 0 && st->range_count == 0));
}
