#include "broker/session/core/watch.h"

#include "base/mem.h"
#include "broker/mqtt/stream_filter.h"
#include "broker/mqtt/topic.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/rights.h"

#include <assert.h>

/* A source may answer from its own cache, so a period is half its cache time.
 * A random part of up to a quarter is added. */
#define PERIOD_MIN_MS  1000U
#define JITTER_DIVISOR 4U

static bool is_revocable(const struct session *s)
{
    const struct session_access *a = &s->host->access;
    return s->state == SESSION_CONNECTED && rights_recheck_ms(s) != 0 &&
           a->trusts_subscriptions != NULL &&
           a->trusts_subscriptions(a->ctx, s->listener);
}

static struct watch *find(const struct session *s)
{
    return s->extra != NULL ? s->extra->watch : NULL;
}

static struct watch *get(struct session *s)
{
    if (find(s) == NULL) {
        session_extra(s)->watch = mem_zalloc(1, sizeof(struct watch));
    }
    return s->extra->watch;
}

bool watch_is_wanted(const struct session *s)
{
    return (find(s) == NULL || find(s)->seen != UINT32_MAX) && is_revocable(s);
}

/* 0 only cancels the timer. */
static void schedule(struct session *s, uint64_t due_ms)
{
    struct host_state *st = host_state(s->host);
    struct watch *w = s->extra->watch;
    if (w->timer.due != 0) {
        wheel_remove(st->watches, &w->timer);
        w->timer.due = 0;
    }
    if (due_ms == 0) {
        return;
    }
    if (st->watches == NULL) {
        st->watches = wheel_create(s->host->now_ms);
    }
    wheel_add(st->watches, &w->timer, due_ms, s->conn);
}

static void start_period(struct session *s)
{
    uint32_t ms = rights_recheck_ms(s) / 2;
    ms = ms > PERIOD_MIN_MS ? ms : PERIOD_MIN_MS;
    s->extra->watch->period_end_ms =
        s->host->now_ms + ms + rand_below(&s->host->rand, ms / JITTER_DIVISOR);
}

bool watch_is_exempt(const struct session *s, struct bytes full)
{
    if (find(s) == NULL) {
        return false;
    }
    struct reader list = reader_of(buf_bytes(&find(s)->exempt));
    while (reader_left(&list) > 0) {
        if (bytes_equal(reader_blob(&list), full)) {
            return true;
        }
    }
    return false;
}

void watch_subscribing(struct session *s)
{
    /* The first subscription has only just been authorized. */
    if (find(s) == NULL && s->subscriptions.count == 0 && is_revocable(s)) {
        get(s)->seen = UINT32_MAX;
        start_period(s);
        watch_sleep(s);
        rights_learn(s);
    }
}

void watch_exempt(struct session *s, struct bytes full)
{
    if (is_revocable(s) && !watch_is_exempt(s, full)) {
        buf_add_blob(&get(s)->exempt, full);
    }
}

static bool receives(const struct session *s, uint32_t number,
                     struct bytes topic)
{
    struct bytes full;
    struct topic_filter f;
    (void)router_subscription(s->host->router, &s->subscriptions, number,
                              &full);
    return topic_filter_parse(&f, full) != 0 || stream_is_named_by(f.filter) ||
           topic_matches(f.filter, topic);
}

/* The subscriptions that are not yet seen, and receive the topic. */
static uint32_t find_receivers(const struct session *s, struct bytes topic)
{
    uint32_t mask = 0;
    for (uint32_t i = 0; i < s->subscriptions.count; i++) {
        uint32_t bit = UINT32_C(1) << i;
        if ((find(s)->seen & bit) == 0 && receives(s, i, topic)) {
            mask |= bit;
        }
    }
    return mask;
}

void watch_delivery(struct session *s, struct publication *p)
{
    struct watch *w = get(s);
    uint32_t hash = publication_hash(p);
    if (w->seen == UINT32_MAX || (w->seen != 0 && w->topic_hash == hash)) {
        return;
    }
    w->topic_hash = hash;
    uint32_t count = s->subscriptions.count;
    uint32_t mask =
        count > WATCH_BITS ? UINT32_MAX : find_receivers(s, p->topic);
    if (mask == 0) {
        return;
    }
    w->seen |= mask;
    w->due |= mask;
    if (count < WATCH_BITS && w->seen == (UINT32_C(1) << count) - 1) {
        w->seen = UINT32_MAX;
    }
    if (w->period_end_ms == 0) {
        start_period(s);
    }
    watch_wake(s);
}

void watch_wake(struct session *s)
{
    assert(find(s) != NULL);
    if (find(s)->timer.due == 0 || find(s)->timer.due > s->host->now_ms) {
        schedule(s, s->host->now_ms);
    }
}

void watch_sleep(struct session *s)
{
    schedule(s, find(s)->period_end_ms);
}

void watch_repeat_within(struct session *s, uint32_t ms)
{
    if (find(s)->period_end_ms > s->host->now_ms + ms) {
        find(s)->period_end_ms = s->host->now_ms + ms;
    }
}

struct session *watch_next(struct session_host *h)
{
    struct wheel *watches = host_state(h)->watches;
    struct wheel_item *timer =
        watches != NULL ? wheel_pop(watches, h->now_ms) : NULL;
    if (timer == NULL) {
        return NULL;
    }
    timer->due = 0;
    struct watch *w = container_of(timer, struct watch, timer);
    if (w->period_end_ms <= h->now_ms) {
        w->period_end_ms = 0;
        w->seen = 0;
    }
    return session_by_conn(h, timer->order);
}

void watch_close(struct session *s)
{
    if (s->extra->watch != NULL) {
        schedule(s, 0);
        buf_close(&s->extra->watch->exempt);
        mem_free(s->extra->watch);
        s->extra->watch = NULL;
    }
}
