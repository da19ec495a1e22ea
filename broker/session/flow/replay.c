#include "broker/session/flow/replay.h"

#include "base/list.h"
#include "base/mem.h"
#include "broker/mqtt/message.h"
#include "broker/session/containers/ledger.h"
#include "broker/session/core/session_state.h"
#include "broker/session/flow/delivery.h"
#include "broker/session/flow/overflow.h"
#include "broker/session/flow/window.h"
#include "broker/session/session.h"

#include <assert.h>

/* The unfinished replays of one session. */
struct replays {
    struct list waiting; /* struct exchange_replay, oldest first */
    size_t bytes;        /* memory of those */
    bool requested;      /* one is with the cluster thread */
    uint32_t removals;   /* rises with each UNSUBSCRIBE */
};

static struct replays *replays_of(const struct session *s)
{
    return s->extra != NULL ? s->extra->replays : NULL;
}

/* Every SUBSCRIBE brings a first slice, so a client that subscribes again and
 * again without reading needs a limit of its own. */
static void enforce_limit(struct session *s)
{
    const struct replays *r = replays_of(s);
    uint64_t bytes = r != NULL ? r->bytes : 0;
    if (s->waiting != NULL) {
        bytes += s->waiting->replayed * sizeof(struct window_item);
    }
    if (bytes > overflow_queue_bytes(s->host)) {
        overflow_disconnect(s);
    }
}

void replay_give(struct session *s, struct message *m, uint8_t qos,
                 uint32_t subscription_id)
{
    assert(qos == 0 || !s->durable);
    if (!delivery_expired(s->host, m)) {
        window_replay(s, m, qos, subscription_id);
        enforce_limit(s);
    }
}

static size_t size_of(const struct exchange_replay *x)
{
    return sizeof(*x) + x->text.cap + x->count * sizeof(*x->filters);
}

static void enqueue(struct session *s, struct exchange_replay *x)
{
    struct replays *r = s->extra->replays;
    r->bytes += size_of(x);
    ledger_add(&s->host->pool.ledger, size_of(x));
    if (x->requested) {
        list_push_front(&r->waiting, &x->link);
    } else {
        list_push_back(&r->waiting, &x->link);
    }
}

static struct exchange_replay *dequeue(struct session *s)
{
    struct replays *r = s->extra->replays;
    struct exchange_replay *x =
        container_of(r->waiting.next, struct exchange_replay, link);
    list_remove(&x->link);
    r->bytes -= size_of(x);
    ledger_subtract(&s->host->pool.ledger, size_of(x));
    return x;
}

void replay_take(struct session_host *h, struct exchange_replay *x)
{
    struct session *s = session_connected(h, x->conn, 0);
    if (s == NULL) {
        exchange_free(&x->item);
        return;
    }
    struct session_extra *extra = session_extra(s);
    if (extra->replays == NULL) {
        extra->replays = mem_zalloc(1, sizeof(*extra->replays));
        list_init(&extra->replays->waiting);
        /* An UNSUBSCRIBE may have followed the SUBSCRIBE at once. */
        extra->replays->removals = 1;
    }
    if (x->requested) {
        extra->replays->requested = false;
    }
    if (x->position < x->count) {
        enqueue(s, x);
        enforce_limit(s);
    } else {
        exchange_free(&x->item);
    }
    replay_continue(s);
}

static void skip_unsubscribed(const struct session *s,
                              struct exchange_replay *x)
{
    for (uint32_t i = x->position; i < x->count; i++) {
        struct exchange_filter *f = &x->filters[i];
        if (router_find(s->host->router, &s->subscriptions, f->full) ==
            ROUTER_NONE) {
            f->reason = REASON_NO_SUBSCRIPTION_EXISTED;
        }
    }
}

/* Half a slice is left to send while the next one is on its way. */
static bool is_ready(const struct session *s)
{
    const struct window_queue *q = s->waiting;
    return q == NULL || (q->replayed <= EXCHANGE_REPLAY_MESSAGES / 2 &&
                         q->replay_bytes <= EXCHANGE_REPLAY_BYTES / 2);
}

void replay_continue(struct session *s)
{
    struct replays *r = replays_of(s);
    if (r == NULL || r->requested || s->state != SESSION_CONNECTED) {
        return;
    }
    if (list_empty(&r->waiting)) {
        replay_close(s);
        return;
    }
    if (!is_ready(s)) {
        return;
    }
    struct exchange_replay *x = dequeue(s);
    if (x->removals != r->removals) {
        x->removals = r->removals;
        skip_unsubscribed(s, x);
    }
    x->requested = true;
    r->requested = true;
    inbox_post(s->host->cluster, &x->item);
}

void replay_unsubscribed(struct session *s)
{
    struct replays *r = replays_of(s);
    if (r != NULL) {
        r->removals++;
    }
}

void replay_close(struct session *s)
{
    struct replays *r = replays_of(s);
    if (r == NULL) {
        return;
    }
    while (!list_empty(&r->waiting)) {
        exchange_free(&dequeue(s)->item);
    }
    mem_free(r);
    s->extra->replays = NULL;
}
