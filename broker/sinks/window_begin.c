/* Chooses the next batch of a sink's window. */
#include "base/mem.h"
#include "broker/sinks/window_private.h"

/* Retries of a throttled topic go back to disk without an attempt. One batch
 * moves at most so many, and each takes a millisecond of the retries' share. */
#define RETURNS_MAX 32U

/* ---- when */

static size_t batch_limit(const struct sink_window *w, enum sink_source source)
{
    uint64_t count = min_u64(w->options.batch_size, 1U << w->doublings[source]);
    return w->max_inflight != 0 ? min_u64(count, w->max_inflight - w->sent)
                                : count;
}

static enum sink_source fresh_source(const struct sink_window *w)
{
    return w->newest_first ? SINK_NEWEST : SINK_OLDEST;
}

static bool fills_batch(const struct sink_window *w)
{
    return w->has_backlog ||
           w->count - w->held - w->sent_fresh >=
               batch_limit(w, fresh_source(w)) ||
           w->bytes - w->held_bytes - w->sent_fresh_bytes >= SINK_BATCH_BYTES;
}

static uint64_t fresh_due(const struct sink_window *w)
{
    if (list_empty(&w->fresh)) {
        return UINT64_MAX;
    }
    if (fills_batch(w)) {
        return w->fresh_gate.due_ms;
    }
    uint64_t gather_ms =
        max_u64(w->options.interval_ms, w->flights > 0 ? SINK_GATHER_MS : 0);
    return max_u64(w->fresh_gate.due_ms, w->fresh_begin_ms + gather_ms);
}

static bool permits_doubtful(const struct sink_window *w)
{
    return w->doubtful * 2 < w->options.concurrency;
}

static uint64_t retry_due(const struct sink_window *w)
{
    if (!permits_doubtful(w)) {
        return UINT64_MAX;
    }
    uint64_t due_ms = UINT64_MAX;
    for (size_t i = 0; i < SINK_LEVELS; i++) {
        if (!list_empty(&w->retries[i])) {
            due_ms = min_u64(due_ms, slot_of(w->retries[i].next)->due_ms);
        }
    }
    return max_u64(due_ms, max_u64(w->retry_gate.due_ms, w->retry_turn_ms));
}

/* Level 0 has the messages that gave way, and all that return from disk. */
static uint64_t extra_due(const struct sink_window *w)
{
    if (w->extra_failures == 0 || list_empty(&w->retries[0]) ||
        !list_empty(&w->fresh) || w->has_backlog || !permits_doubtful(w)) {
        return UINT64_MAX;
    }
    return max_u64(slot_of(w->retries[0].next)->due_ms,
                   max_u64(w->retry_gate.due_ms, w->extra_due_ms));
}

uint64_t sink_window_due(const struct sink_window *w)
{
    if (w->flights >= w->options.concurrency ||
        (w->max_inflight != 0 && w->sent >= w->max_inflight)) {
        return UINT64_MAX;
    }
    return max_u64(min_u64(min_u64(fresh_due(w), retry_due(w)),
                           min_u64(extra_due(w), w->throttles_due_ms)),
                   max_u64(sink_rate_due(&w->rate), w->pause_end_ms));
}

/* ---- which messages */

static bool is_suspect(const struct sink_window *w, const struct sink_slot *s)
{
    const struct sink_suspect *t = &w->suspects[s->key % SINK_SUSPECTS];
    return t->failures >= SUSPECT_FAILURES && t->key == s->key >> 32;
}

struct draft {
    struct sink_flight *flight;
    size_t count_max;
    size_t bytes;
    uint64_t now_ms;
};

static bool has_room(const struct draft *d, const struct sink_slot *s)
{
    size_t count = d->flight->count;
    return count == 0 ||
           (count < d->count_max && d->bytes + s->bytes <= SINK_BATCH_BYTES);
}

/* Takes the message from its list. Returns false if it must wait instead. */
static bool include(struct sink_window *w, struct draft *d, struct sink_slot *s)
{
    struct sink_flight *f = d->flight;
    if (!sink_throttle_admit(w, s, d->now_ms)) {
        return false;
    }
    list_remove(&s->link);
    if (s->place != RETRY) {
        s->place = FRESH;
        w->sent_fresh++;
        w->sent_fresh_bytes += s->bytes;
    }
    s->flight = f;
    f->is_doubtful |= s->place == RETRY || is_suspect(w, s);
    d->bytes += s->bytes;
    f->slots[f->count] = s;
    f->items[f->count++] = s->item;
    return true;
}

/* The levels take turns, one message at a time. */
static void collect_retries(struct sink_window *w, struct draft *d)
{
    const size_t spills = w->spill_count;
    for (unsigned i = w->next_level, passed = 0; passed++ < SINK_LEVELS;
         i = level_after(i)) {
        struct list *next = w->retries[i].next;
        if (next == &w->retries[i] || slot_of(next)->due_ms > d->now_ms) {
            continue;
        }
        w->next_level = d->flight->count == 0 ? i : w->next_level;
        if (!has_room(d, slot_of(next)) ||
            w->spill_count - spills == RETURNS_MAX) {
            break;
        }
        (void)include(w, d, slot_of(next));
        passed = 0;
    }
    w->retry_turn_ms = d->now_ms + w->spill_count - spills;
}

static void collect_extra(struct sink_window *w, struct draft *d)
{
    const size_t spills = w->spill_count;
    while (!list_empty(&w->retries[0]) &&
           w->spill_count - spills < RETURNS_MAX) {
        struct sink_slot *s = slot_of(w->retries[0].next);
        if (s->due_ms > d->now_ms || !has_room(d, s)) {
            break;
        }
        (void)include(w, d, s);
    }
    spend_extra(w, w->spill_count - spills);
    w->extra_due_ms = d->now_ms + w->spill_count - spills;
}

static void give_way(struct sink_window *w, struct sink_slot *s,
                     uint64_t now_ms)
{
    if (s->attempts == 0) {
        w->untried++;
        w->extra_failures += EXTRA_FAILURES;
    }
    sink_slot_defer(w, s, now_ms);
}

static void collect_ordered(struct sink_window *w, struct draft *d)
{
    while (!list_empty(&w->fresh)) {
        struct sink_slot *s = slot_of(w->fresh.next);
        if (s->predecessor != NULL && s->predecessor->flight != d->flight) {
            sink_slot_follow(w, s);
        } else if (is_suspect(w, s)) {
            give_way(w, s, d->now_ms);
        } else if (!has_room(d, s)) {
            return;
        } else if (include(w, d, s) && s->successor != NULL &&
                   s->successor->place == QUEUED) {
            sink_slot_refresh(w, s->successor, &w->fresh);
        }
    }
}

/* Only the first message of a key can pass the others. */
static void collect_newest_keys(struct sink_window *w, struct draft *d)
{
    LIST_FOREACH_SAFE (it, &w->fresh) {
        const struct sink_slot *before = slot_of(it)->predecessor;
        if (before != NULL &&
            (before->place != FRESH || before->flight != NULL)) {
            sink_slot_follow(w, slot_of(it));
        }
    }
    for (struct list *it = w->fresh.prev; it != &w->fresh;) {
        struct sink_slot *s = slot_of(it);
        it = it->prev;
        if (s->predecessor == NULL) {
            if (!has_room(d, s)) {
                return;
            }
            (void)include(w, d, s);
        }
    }
}

static struct list *step(const struct sink_window *w, const struct list *it)
{
    return w->source == SINK_NEWEST ? it->prev : it->next;
}

static void collect_unordered(struct sink_window *w, struct draft *d)
{
    struct list *it = step(w, &w->fresh);
    while (it != &w->fresh && is_suspect(w, slot_of(it))) {
        it = step(w, it);
    }
    bool gives_way = it != &w->fresh || w->has_backlog || !permits_doubtful(w);
    while (!list_empty(&w->fresh)) {
        struct sink_slot *s = slot_of(step(w, &w->fresh));
        if (gives_way && is_suspect(w, s)) {
            give_way(w, s, d->now_ms);
        } else if (has_room(d, s)) {
            (void)include(w, d, s);
        } else {
            return;
        }
    }
}

static void collect(struct sink_window *w, struct sink_flight *f,
                    enum sink_source source, uint64_t now_ms)
{
    struct draft d = {.flight = f,
                      .count_max = min_u64(batch_limit(w, source),
                                           sink_rate_permits(&w->rate, now_ms)),
                      .now_ms = now_ms};
    w->source = source;
    if (source == SINK_OLDEST && w->fresh_gate.delay_ms != 0 &&
        sink_throttle_is_outage(w)) {
        sink_throttle_choose_probe(w);
    }
    if (f->is_extra) {
        collect_extra(w, &d);
    } else if (source == SINK_RETRIES) {
        collect_retries(w, &d);
    } else if (!w->options.ordered) {
        collect_unordered(w, &d);
    } else if (source == SINK_NEWEST) {
        collect_newest_keys(w, &d);
    } else {
        collect_ordered(w, &d);
    }
}

/* ---- the flight */

static void reset(struct sink_flight *f, size_t cap)
{
    if (f->cap < cap) {
        sink_flight_close(f);
        f->items = mem_alloc(cap * sizeof *f->items);
        f->exhausted = mem_alloc(cap * sizeof *f->exhausted);
        f->slots = mem_alloc(cap * sizeof(struct sink_slot *));
        f->cap = cap;
    }
    f->count = 0;
    f->is_extra = false;
    f->is_doubtful = false;
}

static void launch(struct sink_window *w, struct sink_flight *f,
                   uint64_t now_ms)
{
    bool is_fresh = w->source != SINK_RETRIES;
    struct sink_gate *gate = is_fresh ? &w->fresh_gate : &w->retry_gate;
    f->source = w->source;
    f->level = w->next_level;
    f->begin_ms = now_ms;
    f->serial = w->serial + 1;
    f->is_probe = gate->delay_ms != 0;
    if (f->is_probe) { /* the next one waits for its result, for a while */
        gate->due_ms = now_ms + max_u64(gate->delay_ms, SINK_PROBE_MS);
    }
    w->fresh_begin_ms = is_fresh ? now_ms : w->fresh_begin_ms;
    w->serial += f->count;
    w->sent += f->count;
    w->flights++;
    w->doubtful += f->is_doubtful;
    sink_rate_charge(&w->rate, f->count, now_ms);
}

size_t sink_window_begin(struct sink_window *w, struct sink_flight *f,
                         uint64_t now_ms)
{
    reset(f, w->options.batch_size);
    sink_throttle_review(w, now_ms);
    if (sink_window_due(w) > now_ms) {
        return 0;
    }
    bool retries_due = retry_due(w) <= now_ms;
    if (fresh_due(w) <= now_ms && (!retries_due || w->source == SINK_RETRIES)) {
        collect(w, f, fresh_source(w), now_ms);
    }
    f->is_extra =
        f->count == 0 && extra_due(w) <= now_ms && retry_due(w) > now_ms;
    if (f->count == 0 && (retries_due || f->is_extra)) {
        collect(w, f, SINK_RETRIES, now_ms);
    }
    if (f->count > 0) {
        launch(w, f, now_ms);
    }
    return f->count;
}

void sink_flight_close(struct sink_flight *f)
{
    mem_free(f->items);
    mem_free(f->exhausted);
    mem_free(f->slots);
    *f = (struct sink_flight){0};
}
