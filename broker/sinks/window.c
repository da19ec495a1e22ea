#include "broker/sinks/window.h"

#include "base/mem.h"

#include <assert.h>

#define DOUBLINGS_MAX 12U
/* So many first attempts in a row have failed for a topic that is suspect. */
#define SUSPECT_FAILURES 2U
/* A key's followers get a lane if they take this part of the hold limit. */
#define LARGE_KEY_DIVISOR 128U

_Static_assert(SINK_BATCH_MAX <= 1U << DOUBLINGS_MAX, "a batch can fill");
_Static_assert(SINK_RETRY_AFTER_MAX_MS <= 1U << (SINK_LEVELS - 2),
               "each back-off has a level");

enum place { FRESH, RETRY, FOLLOWER };

struct sink_slot {
    struct list link; /* in the list that `place` names */
    struct list in_window;
    struct sink_item item;
    uint64_t key;
    size_t bytes;
    enum place place;
    struct blocked_key *blocked; /* that it blocks or follows, or NULL */
    uint64_t due_ms;
    uint64_t successes; /* the window's, when it last failed */
    uint16_t attempts;  /* that count towards max_attempts */
    uint8_t level;      /* of its last back-off; 0: it has had none here */
};

/* A key of an ordered sink whose oldest message has failed. */
struct blocked_key {
    struct sink_slot *blocker;
    uint64_t since_ms;
    struct list followers;
    size_t count, bytes; /* of the followers */
};

static uint64_t min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t max_u64(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static struct sink_slot *slot_of(struct list *link)
{
    return container_of(link, struct sink_slot, link);
}

void sink_window_init(struct sink_window *w)
{
    memset(w, 0, sizeof *w);
    list_init(&w->all);
    list_init(&w->fresh);
    for (size_t i = 0; i < SINK_LEVELS; i++) {
        list_init(&w->retries[i]);
    }
    memset(w->doublings, DOUBLINGS_MAX, sizeof w->doublings);
    w->next_expiry_ms = UINT64_MAX;
}

void sink_window_limit(struct sink_window *w, uint64_t interval_ns,
                       uint32_t max_inflight, uint64_t now_ms)
{
    w->max_inflight = max_inflight;
    sink_rate_set(&w->rate, interval_ns, now_ms);
}

/* ---- the places of a message */

static void lift(struct sink_window *w, struct sink_slot *s)
{
    list_remove(&s->link);
    if (s->place == FOLLOWER) {
        s->blocked->count--;
        s->blocked->bytes -= s->bytes;
        s->blocked = NULL;
    }
    if (s->place != FRESH) {
        w->held--;
        w->held_bytes -= s->bytes;
    }
    s->place = FRESH;
}

static void hold(struct sink_window *w, struct sink_slot *s, enum place place,
                 struct list *list)
{
    lift(w, s);
    s->place = place;
    list_push_back(list, &s->link);
    w->held++;
    w->held_bytes += s->bytes;
}

/* A message from a retry lane has lost its place while the sink was unordered.
 */
static bool keeps_order(const struct sink_window *w, const struct sink_slot *s)
{
    return w->options.ordered && s->item.attempt == 0;
}

/* Returns true if the fresh message now follows a failed one. Call it in order
 * of entry. */
static bool follow_blocker(struct sink_window *w, struct sink_slot *s)
{
    struct blocked_key *k = u64map_get(&w->blocked, s->key);
    if (k != NULL) {
        hold(w, s, FOLLOWER, &k->followers);
        s->blocked = k;
        k->count++;
        k->bytes += s->bytes;
    }
    return k != NULL;
}

static void block_key(struct sink_window *w, struct sink_slot *s,
                      uint64_t now_ms)
{
    struct blocked_key *k = mem_zalloc(1, sizeof *k);
    k->blocker = s;
    k->since_ms = now_ms;
    list_init(&k->followers);
    s->blocked = k;
    (void)u64map_put(&w->blocked, s->key, k);
}

/* The followers are older than any fresh message with their key. */
static void unblock_key(struct sink_window *w, struct blocked_key *k)
{
    while (!list_empty(&k->followers)) {
        struct sink_slot *last = slot_of(k->followers.prev);
        lift(w, last);
        list_push_front(&w->fresh, &last->link);
    }
    (void)u64map_remove(&w->blocked, k->blocker->key);
    u64map_shrink(&w->blocked);
    mem_free(k);
}

static void release(struct sink_window *w, struct sink_slot *s)
{
    lift(w, s);
    if (s->blocked != NULL) {
        unblock_key(w, s->blocked);
    }
    list_remove(&s->in_window);
    w->released++;
    w->released_bytes += s->bytes;
    message_unref(s->item.message);
    mem_free(s);
}

static bool is_crowded(const struct sink_window *w)
{
    return w->held >= w->hold_limit.count ||
           w->held_bytes >= w->hold_limit.bytes;
}

static uint32_t delay_of(const struct sink_window *w, unsigned level)
{
    return level == 0 ? 0
                      : (uint32_t)min_u64((uint64_t)w->options.retry_min_ms
                                              << (level - 1),
                                          w->options.retry_max_ms);
}

/* A side lane sends no more until its last message has left the head. */
static bool must_spill(const struct sink_window *w, const struct sink_slot *s)
{
    return w->hold_limit.may_move && !keeps_order(w, s) &&
           (s->item.attempt != 0 || w->hold_limit.has_key_lanes ||
            is_crowded(w));
}

/* Holds the message for the back-off of its level. */
static void defer(struct sink_window *w, struct sink_slot *s, uint64_t now_ms)
{
    uint32_t delay_ms = delay_of(w, s->level);
    lift(w, s);
    if (must_spill(w, s)) {
        w->spills = mem_grow(w->spills, &w->spill_cap, w->spill_count + 1,
                             sizeof *w->spills);
        w->spills[w->spill_count++] = (struct sink_spill){
            {s->item.entry, delay_ms, (uint16_t)(s->attempts + 1)}, s->bytes};
        release(w, s);
        return;
    }
    if (keeps_order(w, s) && s->blocked == NULL) {
        block_key(w, s, now_ms);
    }
    s->due_ms = now_ms + delay_ms;
    hold(w, s, RETRY, &w->retries[s->level]);
}

/* ---- following the group */

static void note_expiry(struct sink_window *w, const struct sink_slot *s)
{
    uint64_t expires_ms = s->item.message->expires_ms;
    if (expires_ms != 0) {
        w->next_expiry_ms = min_u64(w->next_expiry_ms, expires_ms);
    }
}

void sink_window_add(struct sink_window *w, const struct sink_item *item)
{
    assert(w->count == 0);
    struct sink_slot *s = mem_alloc(sizeof *s);
    *s = (struct sink_slot){.item = *item,
                            .key = sink_order_key(item->message),
                            .bytes = message_size(item->message)};
    list_push_back(&w->all, &s->in_window);
    list_push_back(&w->fresh, &s->link);
    note_expiry(w, s);
    if (item->attempt != 0) {
        /* The last delivery counts as one since its failure. */
        s->successes = w->successes - w->healthy;
        s->attempts = (uint16_t)(item->attempt - 1);
        hold(w, s, RETRY, &w->retries[0]);
    }
}

void sink_window_prune(struct sink_window *w, uint64_t first_entry,
                       uint64_t now_ms)
{
    assert(w->count == 0);
    bool some_expire = w->next_expiry_ms <= now_ms;
    w->cluster_ms = now_ms;
    w->next_expiry_ms = some_expire ? UINT64_MAX : w->next_expiry_ms;
    LIST_FOREACH_SAFE (it, &w->all) {
        struct sink_slot *s = container_of(it, struct sink_slot, in_window);
        uint64_t expires_ms = s->item.message->expires_ms;
        if (s->item.entry < first_entry ||
            (expires_ms != 0 && expires_ms <= now_ms)) {
            release(w, s);
        } else if (some_expire) {
            note_expiry(w, s);
        } else {
            break;
        }
    }
}

void sink_window_retain(struct sink_window *w, const uint64_t *entries,
                        size_t count)
{
    assert(w->count == 0);
    size_t next = 0;
    LIST_FOREACH_SAFE (it, &w->all) {
        struct sink_slot *s = container_of(it, struct sink_slot, in_window);
        while (next < count && entries[next] < s->item.entry) {
            next++;
        }
        if (next == count || entries[next] != s->item.entry) {
            release(w, s);
        }
    }
}

/* A brief failure must not send a backlog to disk, and a small key must not
 * take one of the few lanes. */
static bool deserves_lane(const struct sink_window *w,
                          const struct blocked_key *k, uint64_t now_ms)
{
    return k->count > 0 &&
           now_ms >=
               k->since_ms + min_u64(SINK_PROBE_MS, w->options.retry_max_ms) &&
           (k->count * LARGE_KEY_DIVISOR >= w->hold_limit.count ||
            k->bytes * LARGE_KEY_DIVISOR >= w->hold_limit.bytes);
}

void sink_window_blockers(const struct sink_window *w, uint64_t now_ms,
                          struct buf *out)
{
    /* In an outage there is no use in looking for more messages. */
    if (!w->hold_limit.may_move || !is_crowded(w) ||
        (!w->healthy && !list_empty(&w->fresh))) {
        return;
    }
    size_t cursor = 0;
    uint64_t key = 0;
    const struct blocked_key *k = NULL;
    while ((k = u64map_next(&w->blocked, &cursor, &key)) != NULL) {
        if (deserves_lane(w, k, now_ms)) {
            buf_add_uvarint(out, k->blocker->item.entry);
        }
    }
}

/* ---- topics that keep failing */

static bool is_suspect(const struct sink_window *w, const struct sink_slot *s)
{
    const struct sink_suspect *t = &w->suspects[s->key % SINK_SUSPECTS];
    return t->failures >= SUSPECT_FAILURES && t->key == s->key >> 32;
}

static void note_topic(struct sink_window *w, const struct sink_slot *s,
                       enum sink_outcome outcome, bool is_slow)
{
    struct sink_suspect *t = &w->suspects[s->key % SINK_SUSPECTS];
    uint32_t key = (uint32_t)(s->key >> 32);
    if (outcome == SINK_FAILED && s->attempts == 0 && is_slow) {
        t->failures = t->key == key && t->failures > 0 ? SUSPECT_FAILURES : 1;
        t->key = key;
    } else if (outcome == SINK_DELIVERED && t->key == key) {
        t->failures = 0;
    }
}

/* ---- choosing a batch */

static uint64_t fresh_due(const struct sink_window *w)
{
    return list_empty(&w->fresh) ? UINT64_MAX : w->fresh_gate.due_ms;
}

static uint64_t retry_due(const struct sink_window *w)
{
    uint64_t due_ms = UINT64_MAX;
    for (size_t i = 0; i < SINK_LEVELS; i++) {
        if (!list_empty(&w->retries[i])) {
            due_ms = min_u64(due_ms, slot_of(w->retries[i].next)->due_ms);
        }
    }
    return max_u64(due_ms, w->retry_gate.due_ms);
}

uint64_t sink_window_due(const struct sink_window *w)
{
    return max_u64(min_u64(fresh_due(w), retry_due(w)),
                   sink_rate_due(&w->rate));
}

/* What the batch can still take. */
struct room {
    size_t count;
    size_t bytes_used;
};

/* Returns false if the batch is full. The message stays in its list. */
static bool include(struct sink_window *w, struct room *room,
                    struct sink_slot *s)
{
    room->bytes_used += s->bytes;
    if (w->count == room->count ||
        (w->count > 0 && room->bytes_used > SINK_BATCH_BYTES)) {
        return false;
    }
    w->slots[w->count] = s;
    w->items[w->count++] = s->item;
    return true;
}

/* Turns go downwards, so that they do not follow a failing message up. */
static unsigned level_after(unsigned level)
{
    return (level + SINK_LEVELS - 1) % SINK_LEVELS;
}

/* The levels take turns, one message at a time. */
static void collect_retries(struct sink_window *w, struct room room,
                            uint64_t now_ms)
{
    struct list *last[SINK_LEVELS];
    for (size_t i = 0; i < SINK_LEVELS; i++) {
        last[i] = &w->retries[i];
    }
    for (unsigned i = w->next_level, passed = 0; passed++ < SINK_LEVELS;
         i = level_after(i)) {
        struct list *next = last[i]->next;
        if (next == &w->retries[i] || slot_of(next)->due_ms > now_ms) {
            continue;
        }
        w->next_level = w->count == 0 ? i : w->next_level;
        if (!include(w, &room, slot_of(next))) {
            return;
        }
        last[i] = next;
        passed = 0;
    }
}

static void collect_ordered(struct sink_window *w, struct room room,
                            uint64_t now_ms)
{
    LIST_FOREACH_SAFE (it, &w->fresh) {
        struct sink_slot *s = slot_of(it);
        if (follow_blocker(w, s)) {
            continue;
        }
        if (is_suspect(w, s)) {
            defer(w, s, now_ms);
        } else if (!include(w, &room, s)) {
            return;
        }
    }
}

/* Only the first message of a key can pass the others. */
static void collect_newest_keys(struct sink_window *w, struct room room)
{
    struct u64map first = {0};
    LIST_FOREACH_SAFE (it, &w->fresh) {
        struct sink_slot *s = slot_of(it);
        if (!follow_blocker(w, s) && u64map_get(&first, s->key) == NULL) {
            (void)u64map_put(&first, s->key, s);
        }
    }
    for (struct list *it = w->fresh.prev; it != &w->fresh; it = it->prev) {
        struct sink_slot *s = slot_of(it);
        if (u64map_get(&first, s->key) == s && !include(w, &room, s)) {
            break;
        }
    }
    u64map_close(&first);
}

static struct list *step(const struct sink_window *w, const struct list *it)
{
    return w->source == SINK_NEWEST ? it->prev : it->next;
}

static void collect_unordered(struct sink_window *w, struct room room,
                              uint64_t now_ms)
{
    struct list *it = step(w, &w->fresh);
    while (it != &w->fresh && is_suspect(w, slot_of(it))) {
        it = step(w, it);
    }
    bool has_others = it != &w->fresh || w->has_backlog;
    for (it = step(w, &w->fresh); it != &w->fresh;) {
        struct sink_slot *s = slot_of(it);
        it = step(w, it);
        if (has_others && is_suspect(w, s)) {
            defer(w, s, now_ms);
        } else if (!include(w, &room, s)) {
            return;
        }
    }
}

static void collect(struct sink_window *w, enum sink_source source,
                    uint64_t now_ms)
{
    uint64_t count = min_u64(w->options.batch_size, 1U << w->doublings[source]);
    count = w->max_inflight != 0 ? min_u64(count, w->max_inflight) : count;
    const struct room room = {
        .count = min_u64(count, sink_rate_permits(&w->rate, now_ms))};
    w->source = source;
    if (source == SINK_RETRIES) {
        collect_retries(w, room, now_ms);
    } else if (!w->options.ordered) {
        collect_unordered(w, room, now_ms);
    } else if (source == SINK_NEWEST) {
        collect_newest_keys(w, room);
    } else {
        collect_ordered(w, room, now_ms);
    }
}

size_t sink_window_begin(struct sink_window *w, uint64_t now_ms,
                         const struct sink_item **items)
{
    assert(w->count == 0);
    if (sink_window_due(w) > now_ms) {
        return 0;
    }
    bool retries_due = retry_due(w) <= now_ms;
    if (fresh_due(w) <= now_ms && (!retries_due || w->source == SINK_RETRIES)) {
        collect(w, w->newest_first ? SINK_NEWEST : SINK_OLDEST, now_ms);
    }
    if (w->count == 0 && retries_due) {
        collect(w, SINK_RETRIES, now_ms);
    }
    sink_rate_charge(&w->rate, w->count, now_ms);
    w->begin_ms = now_ms;
    *items = w->items;
    return w->count;
}

/* ---- its result */

struct tally {
    size_t delivered;
    size_t finished; /* delivered or rejected */
    size_t failed;
    bool has_first_attempt;
    bool unexplained; /* some must be retried, and none is named as the cause */
};

static struct tally count_outcomes(const struct sink_window *w,
                                   const enum sink_outcome *outcomes)
{
    struct tally t = {0};
    for (size_t i = 0; i < w->count; i++) {
        t.delivered += outcomes[i] == SINK_DELIVERED;
        t.finished += outcomes[i] == SINK_REJECTED;
        t.failed += outcomes[i] == SINK_FAILED;
        t.has_first_attempt |= w->slots[i]->attempts == 0;
    }
    t.finished += t.delivered;
    t.unexplained = t.failed == 0 && t.finished < w->count;
    return t;
}

/* A failure counts if the destination has accepted another message since the
 * last one. When that has shown the message to be the cause, failures also
 * count while the sink has no other messages. The first failure always counts,
 * a later one only if `may_count`. */
static void count_attempt(const struct sink_window *w, struct sink_slot *s,
                          enum sink_outcome outcome, bool may_count)
{
    bool is_own = w->healthy && may_count &&
                  (w->successes > s->successes ||
                   (s->attempts > 1 && outcome == SINK_FAILED));
    if (s->attempts == 0 || (is_own && s->attempts < UINT16_MAX - 1)) {
        s->attempts++;
    }
    s->successes = w->successes;
}

/* A retry lane does not store the level, so there the message's age sets it. */
static void raise_level(const struct sink_window *w, struct sink_slot *s)
{
    uint64_t published_ms = s->item.message->published_ms;
    uint64_t wanted_ms = delay_of(w, s->level) + UINT64_C(1);
    if (s->item.attempt != 0 && w->cluster_ms > published_ms) {
        wanted_ms = max_u64(wanted_ms, w->cluster_ms - published_ms);
    }
    while (delay_of(w, s->level) <
           min_u64(wanted_ms, w->options.retry_max_ms)) {
        s->level++;
    }
    assert(s->level > 0 && s->level < SINK_LEVELS);
}

static void sort_out(struct sink_window *w, const struct sink_result *result,
                     const struct tally *t, uint64_t now_ms)
{
    /* The first message is always attempted. It steps aside if it was alone, or
     * if others have finished. It is the cause only if no other message has
     * SINK_RETRY, because they may have shared a request. */
    bool blames_first =
        result->outcomes[0] == SINK_RETRY && (w->count == 1 || t->finished > 0);
    bool is_only_retry = t->finished + t->failed + 1 == w->count;
    bool is_slow = w->stuck_ms + now_ms - w->begin_ms >= SINK_SLOW_MS;
    for (size_t i = 0; i < w->count; i++) {
        struct sink_slot *s = w->slots[i];
        enum sink_outcome outcome = result->outcomes[i];
        bool failed = outcome == SINK_FAILED || (i == 0 && blames_first);
        note_topic(w, s, outcome, is_slow);
        w->successes += outcome == SINK_DELIVERED;
        /* Whatever the destination says, a key has only one blocker. */
        if (failed && s->place == FRESH &&
            u64map_get(&w->blocked, s->key) != NULL) {
            failed = false;
        }
        if (failed) {
            count_attempt(w, s, outcome,
                          result->retry_after_ms == 0 &&
                              (outcome == SINK_FAILED || is_only_retry));
        }
        w->exhausted[i] = failed && w->options.max_attempts != 0 &&
                          s->attempts >= w->options.max_attempts;
        if (outcome == SINK_DELIVERED || outcome == SINK_REJECTED ||
            w->exhausted[i]) {
            release(w, s);
        } else if (failed) {
            raise_level(w, s);
            defer(w, s, now_ms);
        }
    }
}

static void postpone(struct sink_gate *gate, uint64_t until_ms)
{
    gate->due_ms = max_u64(gate->due_ms, until_ms);
}

static void review_gate(const struct sink_window *w, struct sink_gate *gate,
                        const struct tally *t, uint64_t now_ms)
{
    uint64_t delay_ms = 0;
    if (t->unexplained && t->finished == 0) {
        uint64_t max_ms = min_u64(SINK_PROBE_MS, w->options.retry_max_ms);
        delay_ms = max_u64(w->options.retry_min_ms,
                           min_u64(gate->delay_ms * UINT64_C(2), max_ms));
    }
    gate->delay_ms = (uint32_t)delay_ms;
    gate->due_ms = now_ms + delay_ms;
}

/* The time that other messages get after this much was spent on failures. */
static uint64_t share_ms(const struct sink_window *w, uint64_t spent_ms)
{
    return min_u64(spent_ms * SINK_SHARE_FACTOR, w->options.retry_max_ms);
}

static void finish_retries(struct sink_window *w, const struct tally *t,
                           uint64_t now_ms)
{
    uint64_t spent_ms = max_u64(now_ms - w->begin_ms, 1);
    review_gate(w, &w->retry_gate, t, now_ms);
    if (t->finished > 0) {
        /* Retries that succeed give way only to messages that are waiting. */
        size_t failed = list_empty(&w->fresh) ? 0 : t->failed + t->unexplained;
        spent_ms = spent_ms * failed / (failed + t->finished);
    }
    postpone(&w->retry_gate, now_ms + share_ms(w, spent_ms));
    if (t->unexplained && t->finished == 0 && w->count > 1) {
        return; /* its first message is tried alone next */
    }
    /* A level keeps its turn for a while if its retries succeed, so that they
     * do not each wait for a slow failure. */
    w->turn_spent_ms += max_u64(now_ms - w->begin_ms, 1);
    if (t->finished < w->count || w->turn_spent_ms >= w->options.retry_max_ms) {
        w->next_level = level_after(w->next_level);
        w->turn_spent_ms = 0;
    }
}

static void finish_fresh(struct sink_window *w, const struct tally *t,
                         uint64_t now_ms)
{
    review_gate(w, &w->fresh_gate, t, now_ms);
    uint64_t due_ms = w->fresh_gate.due_ms;
    w->stuck_ms = t->finished > 0 ? 0 : w->stuck_ms + now_ms - w->begin_ms;
    if (w->source == SINK_OLDEST) {
        w->newest_first =
            t->finished == 0 && (t->unexplained || w->stuck_ms >= SINK_SLOW_MS);
        w->newest_until_ms = due_ms + share_ms(w, due_ms - w->begin_ms);
    } else {
        w->newest_first = t->finished > 0 && !w->options.ordered &&
                          now_ms < w->newest_until_ms;
    }
}

void sink_window_finish(struct sink_window *w, const struct sink_result *result,
                        uint64_t now_ms)
{
    assert(w->count > 0);
    const struct tally t = count_outcomes(w, result->outcomes);
    if (t.delivered > 0 || (t.has_first_attempt && t.finished == 0)) {
        w->healthy = t.delivered > 0;
    }
    sort_out(w, result, &t, now_ms);
    uint8_t *doublings = &w->doublings[w->source];
    *doublings =
        t.unexplained ? 0 : (uint8_t)min_u64(*doublings + 1U, DOUBLINGS_MAX);
    if (w->source == SINK_RETRIES) {
        finish_retries(w, &t, now_ms);
    } else {
        finish_fresh(w, &t, now_ms);
    }
    if (result->retry_after_ms > 0) {
        postpone(&w->fresh_gate, now_ms + result->retry_after_ms);
        postpone(&w->retry_gate, now_ms + result->retry_after_ms);
    }
    w->count = 0;
}

void sink_window_close(struct sink_window *w)
{
    sink_window_retain(w, NULL, 0);
    u64map_close(&w->blocked);
    mem_free(w->spills);
}
