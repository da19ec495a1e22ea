/* Applies the result of a batch to a sink's window. */
#include "broker/sinks/window_private.h"

#include <assert.h>

struct tally {
    size_t delivered;
    size_t finished; /* delivered or rejected */
    size_t failed;
    size_t throttled;  /* as a topic, and not in an outage */
    bool has_throttle; /* also in an outage */
    bool has_first_attempt;
    bool unexplained; /* some must be retried, and none is named as the cause */
};

/* Puts the messages back where they were taken from. */
static void land(struct sink_window *w, const struct sink_flight *f)
{
    for (size_t i = f->count; i-- > 0;) {
        struct sink_slot *s = f->slots[i];
        assert(s->flight == f);
        s->flight = NULL;
        if (s->place == RETRY) {
            list_push_front(&w->retries[s->level], &s->link);
        } else {
            w->sent_fresh--;
            w->sent_fresh_bytes -= s->bytes;
            list_push_front(
                f->source == SINK_NEWEST ? w->fresh.prev : &w->fresh, &s->link);
        }
    }
    w->sent -= f->count;
    w->flights--;
    w->doubtful -= f->is_doubtful;
}

static uint32_t throttle_of(const struct sink_result *result, size_t index)
{
    return result->throttle_ms != NULL ? result->throttle_ms[index] : 0;
}

static struct tally note_outcomes(struct sink_window *w,
                                  const struct sink_flight *f,
                                  const struct sink_result *result,
                                  uint64_t now_ms)
{
    struct tally t = {0};
    for (size_t i = 0; i < f->count; i++) {
        const struct sink_slot *s = f->slots[i];
        enum sink_outcome outcome = result->outcomes[i];
        t.delivered += outcome == SINK_DELIVERED;
        t.finished += outcome == SINK_REJECTED;
        t.failed += outcome == SINK_FAILED;
        t.has_first_attempt |= s->attempts == 0;
        if (outcome != SINK_RETRY) {
            w->throttle_streak = 0;
            sink_throttle_end(w, s->key, f->serial + i);
        } else if (throttle_of(result, i) != 0) {
            t.has_throttle = true;
            sink_throttle_note_branches(w, s);
            t.throttled += sink_throttle_start(w, s->key, f->serial + i,
                                               throttle_of(result, i), now_ms);
        }
    }
    t.finished += t.delivered;
    t.unexplained = t.failed + t.throttled == 0 && t.finished < f->count;
    return t;
}

/* ---- each message */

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

/* A failure counts if the destination has accepted another message since the
 * last one. When that has shown the message to be the cause, failures also
 * count while the sink has no other messages. The first failure always counts,
 * a later one only if `may_count`: not if the destination asked for a pause. */
static void count_attempt(const struct sink_window *w, struct sink_slot *s,
                          enum sink_outcome outcome, uint64_t serial,
                          bool may_count)
{
    bool is_own = w->healthy && may_count &&
                  (w->delivered_serial > s->failed_serial ||
                   (s->attempts > 1 && outcome == SINK_FAILED));
    /* Otherwise, an earlier attempt that is still in flight may yet succeed. */
    if (s->attempts == 0 || is_own || !may_count) {
        s->failed_serial = serial;
    }
    if (s->attempts == 0 || (is_own && s->attempts < UINT16_MAX - 1)) {
        s->attempts++;
    }
    s->item.failures += s->item.failures < UINT32_MAX - 1;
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

/* A held message has had its first attempt. */
static void note_tried(struct sink_window *w)
{
    if (w->untried == 0) {
        /* It gave way in an earlier window, and more may follow from disk. */
        w->extra_failures = EXTRA_FAILURES;
    } else if (--w->untried == 0) {
        w->extra_failures = 0;
    }
}

/* For how long failures have kept the whole sink from fresh messages. */
static uint64_t stuck_ms(const struct sink_window *w)
{
    return w->stuck_ms / w->options.concurrency;
}

static void sort_out(struct sink_window *w, struct sink_flight *f,
                     const struct sink_result *result, const struct tally *t,
                     uint64_t now_ms)
{
    /* The first message is always attempted. It steps aside if it was alone, or
     * if others have finished. It is the cause only if no other message has
     * SINK_RETRY, because they may have shared a request. */
    bool blames_first =
        result->outcomes[0] == SINK_RETRY && (f->count == 1 || t->finished > 0);
    bool is_only_retry = t->finished + t->failed + 1 == f->count;
    bool is_slow = stuck_ms(w) + now_ms - f->begin_ms >= SINK_SLOW_MS;
    for (size_t i = 0; i < f->count; i++) {
        struct sink_slot *s = f->slots[i];
        enum sink_outcome outcome = result->outcomes[i];
        uint32_t throttle_ms = throttle_of(result, i);
        /* Whatever the destination says, a key has only one blocker. */
        bool failed = (outcome == SINK_FAILED || throttle_ms != 0 ||
                       (i == 0 && blames_first)) &&
                      s->predecessor == NULL && !s->is_gone;
        note_topic(w, s, outcome, is_slow);
        if (s->place == RETRY && s->attempts == 0 &&
            (failed || outcome != SINK_RETRY)) {
            note_tried(w);
        }
        if (outcome == SINK_DELIVERED) {
            w->delivered_serial = max_u64(w->delivered_serial, f->serial + i);
            sink_throttle_note_delivery(w, s->key, f->serial + i);
        }
        if (failed) {
            count_attempt(w, s, outcome, f->serial + i,
                          result->retry_after_ms == 0 &&
                              throttle_ms <= SINK_THROTTLE_UNTIMED &&
                              (outcome == SINK_FAILED || is_only_retry));
        }
        f->exhausted[i] = failed && w->options.max_attempts != 0 &&
                          s->attempts >= w->options.max_attempts;
        if (outcome == SINK_DELIVERED || outcome == SINK_REJECTED ||
            f->exhausted[i] || s->is_gone) {
            sink_slot_release(w, s);
        } else if (failed) {
            raise_level(w, s);
            sink_slot_defer(w, s, now_ms);
        }
    }
}

/* ---- the next batches */

/* The batches that were in flight when an outage began count as one. */
static void review_gate(const struct sink_window *w, struct sink_gate *gate,
                        const struct sink_flight *f, const struct tally *t,
                        uint64_t now_ms)
{
    if (!t->unexplained || t->finished > 0) {
        gate->delay_ms = 0;
    } else if (f->is_probe || gate->delay_ms == 0) {
        bool hides_topics =
            w->has_backlog && f->source != SINK_RETRIES && t->has_throttle;
        uint64_t max_ms =
            min_u64(hides_topics ? SINK_BACKLOG_PROBE_MS : SINK_PROBE_MS,
                    w->options.retry_max_ms);
        gate->delay_ms =
            (uint32_t)max_u64(w->options.retry_min_ms,
                              min_u64(gate->delay_ms * UINT64_C(2), max_ms));
    }
    gate->due_ms = now_ms + gate->delay_ms;
}

/* The time that other messages get after a batch has spent this much on
 * failures. */
static uint64_t share_ms(const struct sink_window *w, uint64_t spent_ms)
{
    uint32_t n = w->options.concurrency;
    return min_u64((spent_ms * SINK_SHARE_FACTOR + n - 1) / n,
                   w->options.retry_max_ms);
}

static void charge_retries(struct sink_window *w, const struct sink_flight *f,
                           const struct tally *t, uint64_t now_ms)
{
    size_t failed = t->failed + t->throttled + t->unexplained;
    /* Retries that succeed give way only to messages that are waiting. */
    bool is_free =
        list_empty(&w->fresh) &&
        (t->finished > 0 || (w->retry_succeeded && w->options.concurrency > 1));
    w->retry_succeeded = t->finished > 0;
    if (failed > 0 && !is_free) {
        uint64_t spent_ms =
            max_u64(now_ms - f->begin_ms, 1) * failed / (failed + t->finished);
        w->retry_turn_ms =
            min_u64(max_u64(w->retry_turn_ms, now_ms) + share_ms(w, spent_ms),
                    now_ms + w->options.retry_max_ms);
    }
}

static void finish_retries(struct sink_window *w, const struct sink_flight *f,
                           const struct tally *t, uint64_t now_ms)
{
    review_gate(w, &w->retry_gate, f, t, now_ms);
    bool is_cheap = now_ms - f->begin_ms < SINK_SLOW_MS && t->throttled == 0 &&
                    !t->unexplained;
    if (!f->is_extra || !is_cheap) {
        charge_retries(w, f, t, now_ms);
    }
    if (!is_cheap) {
        w->extra_due_ms = w->retry_turn_ms;
    }
    if (f->is_extra) {
        return; /* it was no level's turn */
    }
    if (t->unexplained && t->finished == 0 && f->count > 1) {
        return; /* its first message is tried alone next */
    }
    /* A level keeps its turn for a while if its retries succeed, so that they
     * do not each wait for a slow failure. */
    w->turn_spent_ms += max_u64(now_ms - f->begin_ms, 1);
    if (t->finished < f->count || w->turn_spent_ms >= w->options.retry_max_ms) {
        w->next_level = level_after(f->level);
        w->turn_spent_ms = 0;
    }
}

static void finish_fresh(struct sink_window *w, const struct sink_flight *f,
                         const struct tally *t, uint64_t now_ms)
{
    if (t->finished == 0 && w->delivered_serial > f->serial && !f->is_probe) {
        return; /* a later batch has succeeded, so this one has held up none */
    }
    review_gate(w, &w->fresh_gate, f, t, now_ms);
    uint64_t due_ms = w->fresh_gate.due_ms;
    w->stuck_ms = t->finished > 0 ? 0 : w->stuck_ms + now_ms - f->begin_ms;
    if (f->source == SINK_OLDEST) {
        w->newest_first =
            t->finished == 0 && (t->unexplained || stuck_ms(w) >= SINK_SLOW_MS);
        w->newest_until_ms = due_ms + share_ms(w, due_ms - f->begin_ms);
    } else {
        w->newest_first &= t->finished > 0 && !w->options.ordered &&
                           now_ms < w->newest_until_ms;
    }
}

void sink_window_finish(struct sink_window *w, struct sink_flight *f,
                        const struct sink_result *result, uint64_t now_ms)
{
    assert(f->count > 0 && w->flights > 0);
    land(w, f);
    const struct tally t = note_outcomes(w, f, result, now_ms);
    if (f->serial > w->health_serial &&
        (t.delivered > 0 || (t.has_first_attempt && t.finished == 0))) {
        w->healthy = t.delivered > 0;
        w->health_serial = f->serial;
    }
    if (f->is_extra) {
        spend_extra(w, t.failed);
    }
    sort_out(w, f, result, &t, now_ms);
    uint8_t *doublings = &w->doublings[f->source];
    *doublings =
        t.unexplained ? 0 : (uint8_t)min_u64(*doublings + 1U, DOUBLINGS_MAX);
    if (f->source == SINK_RETRIES) {
        finish_retries(w, f, &t, now_ms);
    } else {
        finish_fresh(w, f, &t, now_ms);
    }
    w->pause_end_ms = max_u64(w->pause_end_ms, now_ms + result->retry_after_ms);
}
