/* Describes sessions for the API, the alarms and traces. */
#include "base/list.h"
#include "broker/session/containers/alias.h"
#include "broker/session/containers/alias_out.h"
#include "broker/session/core/hold.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/session_state.h"
#include "broker/session/flow/jobs.h"
#include "broker/session/flow/window.h"
#include "broker/session/pacing/job_clock.h"
#include "broker/session/pause.h"
#include "broker/session/session.h"

static bool owes_ack(const struct consumer *c)
{
    return consumer_in_flight(c) > 0 || consumer_awaits_retry(c);
}

static uint64_t silent_ms(const struct consumer *c)
{
    uint64_t idle_ms =
        owes_ack(c) ? c->session->host->now_ms - c->progress_ms : 0;
    uint64_t skipped_ms = job_clock_skipped_ms(c);
    return idle_ms > skipped_ms ? idle_ms : skipped_ms;
}

static void add_job_info(const struct consumer *c, struct session_info *out)
{
    out->jobs_held = consumer_in_flight(c);
    out->jobs_reserved = c->reserved_count;
    out->jobs_window = jobs_window(c);
    out->jobs_silent_ms = silent_ms(c);
    out->inflight += out->jobs_held;
    out->queued += c->transient_count;
}

struct bytes session_alias_topic(const struct session *s, bool from_client,
                                 uint16_t alias)
{
    if (from_client) {
        return alias_get(s->publisher != NULL ? s->publisher->aliases : NULL,
                         alias);
    }
    return alias_out_topic(s->extra != NULL ? s->extra->aliases : NULL, alias);
}

void session_info(const struct session *s, struct session_info *out)
{
    const struct publisher *p = s->publisher;
    static const struct session_extra none;
    const struct session_extra *x = s->extra != NULL ? s->extra : &none;
    *out = (struct session_info){
        .session = s->id,
        .conn = s->conn,
        .client_id = session_client_id(s),
        .listener_name = s->listener_name,
        .address = s->address,
        .version = s->version,
        .connected = s->state == SESSION_CONNECTED,
        .durable = s->durable,
        .asking = s->requested > 0,
        .inflight = s->unacked,
        .inflight_max = s->window,
        .queued = s->waiting != NULL ? s->waiting->count : 0,
        .queued_max = s->host->limits.queued_max,
        .awaiting_release = p != NULL ? p->incoming.count : 0,
        .subscriptions = s->subscriptions.count,
        .received_bytes = s->received_bytes,
        .received_packets = s->received_packets,
        .received_messages = p != NULL ? p->messages : 0,
        .sent_bytes = s->sent_bytes,
        .sent_packets = s->sent_packets + s->sent_messages,
        .sent_messages = s->sent_messages,
        .dropped_queue_full = x->dropped_queue_full,
        .dropped_expired = x->dropped_expired,
        .dropped_too_large = x->dropped_too_large,
    };
    if (consumer_of(s) != NULL) {
        add_job_info(consumer_of(s), out);
    }
}

size_t session_pauses(const struct session *s,
                      const char *names[SESSION_PAUSES_MAX])
{
    size_t count = 0;
    if (s->hold != HOLD_NONE) {
        names[count++] = hold_name(s->hold);
    }
    if (s->backpressure != HOLD_NONE) {
        names[count++] = hold_name(s->backpressure);
    }
    return count;
}

void *session_connection(const struct session *s)
{
    return s->connection;
}

uint64_t session_watch_window(struct session *s)
{
    if (s->unacked == 0 || s->state != SESSION_CONNECTED ||
        (s->unacked < s->window && window_has_common_room(s))) {
        return 0;
    }
    if (s->receiver->full_ms == 0) {
        s->receiver->full_ms = s->host->now_ms;
    }
    return s->host->now_ms - s->receiver->full_ms;
}

uint64_t session_skipped_ms(const struct session *s)
{
    const struct receiver *r = s->receiver;
    if (r == NULL || s->state != SESSION_CONNECTED) {
        return 0;
    }
    return send_order_skipped_ms(&r->order, &r->outgoing, s->host->now_ms);
}

void session_host_each_silent(const struct session_host *h, uint64_t min_ms,
                              void (*fn)(void *ctx,
                                         const struct session_info *info),
                              void *ctx)
{
    LIST_FOREACH_LINK (it, &host_state(h)->consumers) {
        const struct consumer *c = container_of(it, struct consumer, tick_link);
        if (owes_ack(c) && silent_ms(c) >= min_ms) {
            struct session_info info;
            session_info(c->session, &info);
            fn(ctx, &info);
        }
    }
}

void session_subscriptions(const struct session *s, uint64_t skip,
                           bool (*fn)(void *ctx,
                                      const struct exchange_filter *f),
                           void *ctx)
{
    for (uint64_t i = skip; i < s->subscriptions.count; i++) {
        struct exchange_filter f = {.existed = true};
        const struct router_receiver *o = router_subscription(
            s->host->router, &s->subscriptions, (uint32_t)i, &f.full);
        f.qos = o->qos;
        f.no_local = o->no_local;
        f.retain_as_published = o->retain_as_published;
        f.retain_handling = o->retain_handling;
        f.subscription_id = o->subscription_id;
        if (!fn(ctx, &f)) {
            return;
        }
    }
}
