/* Topics that the destination has asked to wait, as with HTTP 429. */
#include "base/mem.h"
#include "broker/sinks/window_private.h"
#include "plugins/sinks/common/result.h"

#include <assert.h>
#include <string.h>

#define REVIEW_MS        20U /* at least, between two visits of all throttles */
#define BRANCH_BYTES_MAX 256U /* of a topic, in which branches are compared */
#define FNV_BASIS        2166136261U
#define FNV_PRIME        16777619U

struct sink_throttle {
    struct list link; /* only while it is being removed */
    uint64_t key;
    struct list waiting; /* slots */
    uint64_t until_ms;
    uint64_t serial; /* attempts up to this one began before the pause */
    uint8_t level;   /* of its back-off */
    bool is_open;    /* one message may pass */
};

/* ---- the choice of a probe */

void sink_throttle_note_delivery(struct sink_window *w, uint64_t key,
                                 uint64_t serial)
{
    w->accepted[key % SINK_ACCEPTED] = (struct sink_accepted){key, serial};
}

/* The topic's last delivery; 0 if none is known, or if it is throttled. */
static uint64_t accepted_serial(const struct sink_window *w,
                                const struct sink_slot *s)
{
    uint64_t key = s->key;
    const struct sink_accepted *a = &w->accepted[key % SINK_ACCEPTED];
    return a->key == key && u64map_get(&w->throttles, key) == NULL ? a->serial
                                                                   : 0;
}

typedef uint64_t (*rank_fn)(const struct sink_window *w,
                            const struct sink_slot *s);

/* Moves the topics with a rank of at least `least` to the front, in their
 * order. Returns the highest of those ranks, or `least`. */
static uint64_t promote(struct sink_window *w, rank_fn rank_of, uint64_t least)
{
    uint64_t highest = least;
    struct list *position = &w->fresh;
    LIST_FOREACH_SAFE (it, &w->fresh) {
        uint64_t rank = rank_of(w, slot_of(it));
        if (rank >= least) {
            sink_slot_refresh(w, slot_of(it), position);
            position = it;
            highest = max_u64(highest, rank);
        }
    }
    return highest;
}

/* Hashes the branches of the message's topic: a/ and a/b/ for a/b/c. Returns
 * their number. */
static size_t branches_of(const struct sink_slot *s,
                          uint32_t out[BRANCH_BYTES_MAX])
{
    struct bytes topic = message_topic(s->item.message);
    uint32_t hash = FNV_BASIS;
    size_t count = 0;
    for (size_t i = 0; i < min_u64(topic.len, BRANCH_BYTES_MAX); i++) {
        hash = (hash ^ topic.p[i]) * FNV_PRIME;
        if (topic.p[i] == '/') {
            out[count++] = hash;
        }
    }
    return count;
}

void sink_throttle_note_branches(struct sink_window *w,
                                 const struct sink_slot *s)
{
    if (w->throttle_streak == 0) {
        memset(w->branches, 0, sizeof w->branches);
    }
    uint32_t hashes[BRANCH_BYTES_MAX];
    for (size_t i = branches_of(s, hashes); i-- > 0;) {
        w->branches[hashes[i] % SINK_BRANCHES] = hashes[i];
    }
}

/* Higher for a topic that shares fewer leading levels with a throttled one. */
static uint64_t distance(const struct sink_window *w, const struct sink_slot *s)
{
    uint32_t hashes[BRANCH_BYTES_MAX];
    size_t n = branches_of(s, hashes);
    while (n > 0 &&
           w->branches[hashes[n - 1] % SINK_BRANCHES] != hashes[n - 1]) {
        n--;
    }
    return BRANCH_BYTES_MAX - n;
}

void sink_throttle_choose_probe(struct sink_window *w)
{
    uint64_t last = promote(w, accepted_serial, 1);
    (void)promote(w, accepted_serial, last);
    w->probes_branch = !w->probes_branch;
    if (w->probes_branch) {
        /* A limit often covers a branch, such as a customer's. */
        uint64_t farthest = promote(w, distance, 0);
        (void)promote(w, distance, farthest);
    }
}

/* ---- throttles */

bool sink_throttle_is_outage(const struct sink_window *w)
{
    return w->throttle_streak == SINK_FAILURES_MAX;
}

bool sink_throttle_start(struct sink_window *w, uint64_t key, uint64_t serial,
                         uint32_t pause_ms, uint64_t now_ms)
{
    struct sink_throttle *t = u64map_get(&w->throttles, key);
    if (t == NULL) {
        w->throttle_streak += !sink_throttle_is_outage(w);
        if (w->throttles.count == SINK_THROTTLES_MAX) {
            return !sink_throttle_is_outage(w);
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
    return !sink_throttle_is_outage(w);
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
