/* Topics that the destination has asked to wait, as with HTTP 429. */
#include "base/mem.h"
#include "broker/sinks/window_private.h"
#include "plugins/sinks/common/result.h"

#include <assert.h>

#define REVIEW_MS 20U /* at least, between two visits of all throttles */

struct sink_throttle {
    struct list link; /* only while it is being removed */
    uint64_t key;
    struct list waiting; /* slots */
    uint64_t until_ms;
    uint64_t serial; /* attempts up to this one began before the pause */
    uint8_t level;   /* of its back-off */
    bool is_open;    /* one message may pass */
};

/* If one new topic after another is told how long to wait, the limit is the
 * account's, and the whole sink waits. The next such pause needs new evidence,
 * so that topics which stay throttled cannot keep the others waiting. */
static void count_new_throttle(struct sink_window *w, uint32_t pause_ms,
                               uint64_t now_ms)
{
    if (now_ms < w->pause_end_ms) {
        return; /* it was in flight when the pause began */
    }
    w->throttle_excess += w->throttle_excess < SINK_FAILURES_MAX;
    if (pause_ms > SINK_THROTTLE_UNTIMED &&
        ++w->pause_streak == SINK_FAILURES_MAX) {
        w->pause_end_ms = now_ms + pause_ms;
        w->pause_streak = 0;
        w->throttle_excess = 0;
    }
}

bool sink_throttle_start(struct sink_window *w, uint64_t key, uint64_t serial,
                         uint32_t pause_ms, uint64_t now_ms)
{
    struct sink_throttle *t = u64map_get(&w->throttles, key);
    if (t == NULL) {
        count_new_throttle(w, pause_ms, now_ms);
        if (w->throttles.count == SINK_THROTTLES_MAX) {
            return false;
        }
        t = mem_zalloc(1, sizeof *t);
        t->key = key;
        list_init(&t->waiting);
        (void)u64map_put(&w->throttles, key, t);
    }
    if (serial > t->serial) {
        if (delay_of(w, t->level) < w->options.retry_max_ms) {
            t->level++;
        }
        t->until_ms = now_ms + delay_of(w, t->level);
    }
    t->serial = w->serial;
    t->until_ms = max_u64(t->until_ms, now_ms + pause_ms);
    t->is_open = false;
    w->throttles_due_ms = min_u64(w->throttles_due_ms, t->until_ms);
    return w->throttle_excess < SINK_FAILURES_MAX;
}

bool sink_throttle_admit(struct sink_window *w, struct sink_slot *s,
                         uint64_t now_ms)
{
    struct sink_throttle *t = u64map_get(&w->throttles, s->key);
    /* A message may accompany its predecessor, which is the probe. */
    if (t == NULL || s->predecessor != NULL) {
        return true;
    }
    if (t->is_open) {
        t->is_open = false;
        return true;
    }
    sink_slot_hold(w, s, &t->waiting,
                   (uint32_t)(max_u64(t->until_ms, now_ms + 1) - now_ms),
                   now_ms);
    return false;
}

static void retry_now(struct sink_window *w, struct sink_slot *s)
{
    list_remove(&s->link);
    s->due_ms = 0;
    list_push_front(&w->retries[s->level], &s->link);
}

static void destroy(struct sink_window *w, struct sink_throttle *t)
{
    assert(list_empty(&t->waiting));
    (void)u64map_remove(&w->throttles, t->key);
    u64map_shrink(&w->throttles);
    mem_free(t);
    if (w->throttles.count == 0) {
        w->throttles_due_ms = UINT64_MAX;
    }
}

static void permit_probe(struct sink_window *w, struct sink_throttle *t,
                         uint64_t now_ms)
{
    t->is_open = true;
    t->until_ms = now_ms + max_u64(delay_of(w, t->level), SINK_PROBE_MS);
    if (!list_empty(&t->waiting)) {
        retry_now(w, slot_of(t->waiting.next));
    }
}

void sink_throttle_review(struct sink_window *w, uint64_t now_ms)
{
    if (now_ms < w->throttles_due_ms) {
        return;
    }
    struct list unused;
    list_init(&unused);
    uint64_t due_ms = UINT64_MAX;
    size_t cursor = 0;
    uint64_t key = 0;
    struct sink_throttle *t = NULL;
    while ((t = u64map_next(&w->throttles, &cursor, &key)) != NULL) {
        if (t->until_ms <= now_ms && t->is_open && list_empty(&t->waiting)) {
            list_push_back(&unused, &t->link);
            continue;
        }
        if (t->until_ms <= now_ms) {
            permit_probe(w, t, now_ms);
        }
        due_ms = min_u64(due_ms, t->until_ms);
    }
    w->throttles_due_ms = max_u64(due_ms, now_ms + REVIEW_MS);
    LIST_FOREACH_SAFE (it, &unused) {
        destroy(w, container_of(it, struct sink_throttle, link));
    }
}

void sink_throttle_end(struct sink_window *w, uint64_t key, uint64_t serial)
{
    struct sink_throttle *t = u64map_get(&w->throttles, key);
    if (t == NULL || serial <= t->serial) {
        return;
    }
    while (!list_empty(&t->waiting)) {
        struct sink_slot *s = slot_of(t->waiting.prev);
        if (s->attempts == 0 && s->blocked == NULL) {
            sink_slot_refresh(w, s, &w->fresh);
        } else {
            retry_now(w, s);
        }
    }
    destroy(w, t);
}

void sink_throttle_close(struct sink_window *w)
{
    size_t cursor = 0;
    uint64_t key = 0;
    struct sink_throttle *t = NULL;
    while ((t = u64map_next(&w->throttles, &cursor, &key)) != NULL) {
        mem_free(t);
    }
    u64map_close(&w->throttles);
}
