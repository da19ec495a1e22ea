#include "broker/session/flow/resend.h"

#include "base/hashmap.h"
#include "base/mem.h"
#include "broker/session/core/hold.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/rights.h"
#include "broker/session/flow/job_report.h"
#include "broker/session/flow/window.h"

#include <assert.h>

struct kept_message {
    struct list link;        /* in resender.kept */
    struct message *message; /* a reference */
    uint64_t since_ms;       /* no later message is due before this one */
    uint16_t id;
    bool retain;
    bool resumed; /* an earlier connection has left it unacknowledged too */
};

/* Exists only while it has a message. */
struct resender {
    struct list link; /* in host_state.resenders */
    struct session *session;
    struct list kept;    /* in the order of their latest sending */
    struct u64map by_id; /* packet id -> struct kept_message */
};

static struct resender *resender_of(const struct session *s)
{
    return s->receiver != NULL ? s->receiver->resender : NULL;
}

static struct kept_message *kept_of(const struct list *link)
{
    return container_of(link, struct kept_message, link);
}

void resend_keep(struct session *s, struct message *m, const struct delivery *d)
{
    assert(resend_applies(s, d));
    struct resender *r = s->receiver->resender;
    if (r == NULL) {
        r = mem_zalloc(1, sizeof(*r));
        r->session = s;
        list_init(&r->kept);
        list_push_back(&host_state(s->host)->resenders, &r->link);
        s->receiver->resender = r;
    }
    struct kept_message *k = mem_alloc(sizeof(*k));
    *k = (struct kept_message){.message = message_ref(m),
                               .since_ms = s->host->now_ms,
                               .id = d->id,
                               .retain = d->retain,
                               .resumed = s->durable && d->dup};
    list_push_back(&r->kept, &k->link);
    (void)u64map_put(&r->by_id, k->id, k);
    ledger_add(&s->host->pool.ledger, sizeof(*k));
    if (!s->durable) { /* otherwise the state machine accounts for it */
        ledger_hold(&s->host->pool.ledger, m);
    }
}

static void send_again(struct session *s, const struct kept_message *k)
{
    const struct delivery d = {
        .id = k->id, .qos = 1, .retain = k->retain, .dup = true};
    struct publication p;
    publication_of(&p, s->host, k->message);
    if (rights_may_have(s, &p, d.qos, d.retain)) {
        (void)delivery_write(s, &p, &d);
    }
}

/* The messages that an earlier connection has skipped arrive together. If they
 * fail again, they fill the window, and no later message can pass them. */
static void skip_resumed(struct session *s, const struct kept_message *k)
{
    struct receiver *r = s->receiver;
    struct inflight_entry *e = send_chain_entry(&r->outgoing, k->id);
    if (!k->resumed || !e->awaited ||
        r->order.skipped_count == SEND_ORDER_SKIPPED_MAX) {
        return;
    }
    send_order_remove(&r->order, &r->outgoing, e, false);
    send_order_skip(&r->order, &r->outgoing, e, s->host->now_ms);
    window_update(s);
    job_report_session_pace(s);
}

static void send_due(struct resender *r)
{
    struct session *s = r->session;
    uint64_t now_ms = s->host->now_ms;
    uint64_t interval_ms =
        session_policy(s)->resend_interval_s * UINT64_C(1000);
    /* The acknowledgement may wait in a socket that the node does not read, or
     * the message in one that the client does not read. */
    if (interval_ms == 0 || s->state != SESSION_CONNECTED ||
        hold_delays_acks(s) || s->out->bytes > (size_t)OUTBOX_WRITE_AT) {
        return;
    }
    uint16_t window = s->window;
    struct kept_message *k = kept_of(r->kept.next);
    while (now_ms >= k->since_ms + interval_ms && window_has_output_room(s)) {
        send_again(s, k);
        skip_resumed(s, k);
        k->since_ms = now_ms;
        list_remove(&k->link);
        list_push_back(&r->kept, &k->link);
        k = kept_of(r->kept.next);
    }
    if (s->window > window) {
        window_pump(s);
    }
}

void resend_tick(struct session_host *h)
{
    LIST_FOREACH_LINK (it, &host_state(h)->resenders) {
        send_due(container_of(it, struct resender, link));
    }
}

void resend_note_duplicate(struct session *s)
{
    const struct resender *r = resender_of(s);
    if (r != NULL) {
        kept_of(r->kept.next)->since_ms = s->host->now_ms;
    }
}

static void release(struct session *s, struct kept_message *k)
{
    ledger_subtract(&s->host->pool.ledger, sizeof(*k));
    if (!s->durable) {
        ledger_release(&s->host->pool.ledger, k->message);
    }
    list_remove(&k->link);
    message_unref(k->message);
    mem_free(k);
}

void resend_forget(struct session *s, uint16_t id)
{
    struct resender *r = resender_of(s);
    struct kept_message *k = r != NULL ? u64map_remove(&r->by_id, id) : NULL;
    if (k == NULL) {
        return;
    }
    if (k->link.next != &r->kept) {
        kept_of(k->link.next)->since_ms = s->host->now_ms;
    }
    release(s, k);
    if (list_empty(&r->kept)) {
        resend_close(s);
    }
}

void resend_close(struct session *s)
{
    struct resender *r = resender_of(s);
    if (r == NULL) {
        return;
    }
    LIST_FOREACH_SAFE (it, &r->kept) {
        release(s, kept_of(it));
    }
    u64map_close(&r->by_id);
    list_remove(&r->link);
    mem_free(r);
    s->receiver->resender = NULL;
}
