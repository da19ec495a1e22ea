#include "broker/session/core/deferred.h"

#include "base/mem.h"
#include "broker/session/core/host_state.h"

#include <assert.h>

/* Derives session.deferring and the session's list from its state. */
static void update(struct deferred *d)
{
    struct host_state *st = host_state(d->session->host);
    d->session->deferring = d->wait != DEFERRED_NONE || d->packets.len > 0;
    d->ready = d->ready && d->session->deferring;
    list_remove(&d->link);
    if (d->ready) {
        list_push_back(&st->deferred_ready, &d->link);
    } else if (d->wait != DEFERRED_NONE) {
        list_push_back(&st->deferred_waiting, &d->link);
    }
}

static void count_ended_wait(struct deferred *d)
{
    if (d->wait != DEFERRED_NONE) {
        d->old_ms += d->session->host->now_ms - d->since_ms;
    }
}

static void renew_old_bytes(struct deferred *d)
{
    if (d->old_bytes == 0) {
        d->old_bytes = d->packets.len;
        d->old_ms = 0;
    }
}

void deferred_wait(struct session *s, enum deferred_wait why, uint32_t max_ms)
{
    assert(why != DEFERRED_NONE);
    struct deferred *d = s->publisher->deferred;
    if (d == NULL) {
        d = s->publisher->deferred = mem_zalloc(1, sizeof(*d));
        d->session = s;
        list_init(&d->link);
    }
    if (d->wait != why) {
        count_ended_wait(d);
        d->wait = why;
        d->since_ms = s->host->now_ms;
        d->until_ms = d->since_ms + max_ms;
        d->overtaken = 0;
        d->full = false;
    }
    update(d);
}

static bool has_room(const struct deferred *d, size_t bytes)
{
    size_t host_bytes = host_state(d->session->host)->deferred_bytes + bytes;
    if (d->packets.len + bytes <= DEFERRED_BYTES_MAX) {
        return host_bytes <= DEFERRED_HOST_BYTES_MAX;
    }
    return d->wait == DEFERRED_SUBSCRIPTION &&
           d->count < DEFERRED_BURST_PACKETS &&
           host_bytes <= DEFERRED_HOST_BYTES_MAX / 2;
}

bool deferred_append(struct session *s, struct bytes packet)
{
    struct deferred *d = s->publisher->deferred;
    struct host_state *st = host_state(s->host);
    assert(s->deferring && !d->draining);
    if (!host_may_commit(s->host)) {
        return false;
    }
    if (!has_room(d, packet.len)) {
        d->full = true;
        return false;
    }
    buf_add(&d->packets, packet.p, packet.len);
    st->deferred_bytes += packet.len;
    d->count++;
    renew_old_bytes(d);
    unsigned type = packet.p[0] >> 4;
    if (type == PACKET_PUBLISH) {
        d->publish_follows = true;
        d->has_qos |= (packet.p[0] & 6U) != 0;
        d->has_retained |= (packet.p[0] & 1U) != 0;
    } else if (type == PACKET_SUBSCRIBE || type == PACKET_UNSUBSCRIBE) {
        d->subscribe_end = d->packets.len;
        d->publish_follows = false;
    } else if (type == PACKET_PINGREQ && d->pings++ == 0) {
        d->ping_due_ms = s->host->now_ms + DEFERRED_PING_MS;
    }
    return true;
}

void deferred_wake(struct session *s)
{
    if (s->deferring && !s->publisher->deferred->ready) {
        s->publisher->deferred->ready = true;
        update(s->publisher->deferred);
    }
}

void deferred_subscribed(struct session *s, uint64_t index)
{
    assert(s->subscribing > 0);
    s->subscribing--;
    struct publisher *p = s->publisher;
    uint64_t *after = p != NULL ? &p->log_index : &host_state(s->host)->opened;
    if (*after < index) {
        *after = index;
    }
    if (p != NULL && p->deferred != NULL) {
        p->deferred->history.stalled = false;
        p->deferred->history.unrouted = false;
        deferred_wake(s);
    }
}

void deferred_message_done(struct session *s, enum logged_as kind,
                           bool committed)
{
    struct publisher *p = s->publisher;
    assert(p->in_log[kind] > 0);
    p->in_log[kind]--;
    if (p->deferred == NULL) {
        return;
    }
    struct deferred_history *history = &p->deferred->history;
    history->stalled = history->stalled && !committed;
    if (kind != LOGGED_DETOUR) {
        history->commit_ms = committed ? s->host->now_ms : 0;
    }
    deferred_wake(s);
}

void deferred_check(struct session_host *h)
{
    struct host_state *st = host_state(h);
    if (list_empty(&st->deferred_waiting) ||
        h->now_ms < st->deferred_check_ms) {
        return;
    }
    st->deferred_check_ms = h->now_ms + SESSION_PAUSE_CHECK_MS;
    bool has_lease = host_may_commit(h);
    LIST_FOREACH_SAFE (it, &st->deferred_waiting) {
        struct deferred *d = container_of(it, struct deferred, link);
        if (!has_lease || h->now_ms >= d->until_ms ||
            (d->pings > 0 && h->now_ms >= d->ping_due_ms)) {
            deferred_wake(d->session);
        }
    }
}

void deferred_consume(struct session *s, size_t bytes, uint32_t count)
{
    struct deferred *d = s->publisher->deferred;
    assert(bytes <= d->packets.len && count <= d->count);
    host_state(s->host)->deferred_bytes -= bytes;
    d->count -= count;
    d->subscribe_end -= bytes < d->subscribe_end ? bytes : d->subscribe_end;
    d->old_bytes -= bytes < d->old_bytes ? bytes : d->old_bytes;
    if (bytes == d->packets.len) {
        buf_close(&d->packets);
        d->count = d->pings = d->pings_answered = 0;
        d->has_qos = d->has_retained = false;
    } else if (bytes > 0) {
        buf_consume(&d->packets, bytes);
    }
    renew_old_bytes(d);
    d->ready = false;
    update(d);
}

void deferred_end_wait(struct session *s)
{
    struct deferred *d = s->publisher->deferred;
    if (d->wait != DEFERRED_NONE) {
        count_ended_wait(d);
        d->wait = DEFERRED_NONE;
        update(d);
    }
}

void deferred_close(struct session *s)
{
    struct deferred *d = deferred_of(s);
    if (d != NULL) {
        d->wait = DEFERRED_NONE;
        deferred_consume(s, d->packets.len, d->count);
        mem_free(d);
        s->publisher->deferred = NULL;
    }
}
