/* What a sender does with the topics that its broker refuses. */
#include "broker/bridge/sender_private.h"

#include <assert.h>

/* The back-off of a topic, and the least pause after a retry has failed. A
 * retry that ends the connection disturbs the other topics, so those are rarer.
 */
static const struct schedule {
    uint64_t min_ms, max_ms, pause_ms;
    unsigned share; /* the pause is so many times as long as the retry took */
} answered = {100, 5000, 20, 3}, closing = {1000, 30000, 2000, 10};

#define RETRIES_MAX 256U /* in flight, while they succeed */
#define TURNS_MAX   64U  /* more blocked topics retry several at a time */
#define SCAN_MS     50U
/* A topic that has been blocked for so long tries a later message too. */
#define PROBE_AFTER_MS 10000U
/* A topic sends one message at a time for so long after it was blocked. Its
 * window then grows, and it flows again at RECOVERED_WINDOW. */
#define CAUTION_MS       2000U
#define RECOVERED_WINDOW 64U

static struct sender_topic *topic_at(const struct list *link)
{
    return container_of(link, struct sender_topic, link);
}

static struct transfer *first_of(const struct sender_topic *topic)
{
    assert(topic->count > 0);
    return transfer_at(topic->transfers.next);
}

static uint64_t clamp(uint64_t value, uint64_t min, uint64_t max)
{
    return value < min ? min : value > max ? max : value;
}

static void block(struct sender *s, struct sender_topic *topic)
{
    sender_set_state(s, topic, TOPIC_BLOCKED);
    s->blocks++;
    topic->failures = 0;
    topic->probes = 0;
    topic->probes_next = false;
    topic->others_pass = false;
    topic->accepted = s->accepted;
    topic->since_ms = s->peer->now_ms;
    topic->due_ms = s->peer->now_ms;
}

static void recover(struct sender *s, struct sender_topic *topic)
{
    sender_set_state(s, topic, TOPIC_RECOVERING);
    topic->window = 1;
    topic->due_ms = s->peer->now_ms + CAUTION_MS;
}

bool retry_anticipate(struct sender *s, const struct transfer *t)
{
    if (!pattern_matches(&s->closers, message_topic(t->message))) {
        return false;
    }
    block(s, t->topic);
    t->topic->refusal = REFUSAL_CLOSED;
    t->topic->error = "similar topics end the connection";
    return true;
}

/* ---- results */

static void release_anticipated(struct sender *s)
{
    LIST_FOREACH_SAFE (it, &s->blocked) {
        struct sender_topic *topic = topic_at(it);
        if (topic->failures == 0 && topic->leaving + topic->in_flight == 0) {
            sender_release(s, topic);
        }
    }
}

void retry_note_accepted(struct sender *s, struct transfer *t, bool was_retry)
{
    struct sender_topic *topic = t->topic;
    if (topic->state == TOPIC_RECOVERING) {
        topic->window += s->peer->now_ms >= topic->due_ms;
    } else if (was_retry) {
        bool before = true;
        LIST_FOREACH_LINK (it, &topic->transfers) {
            before = before && it != &t->in_topic;
            transfer_at(it)->overtaken = before;
        }
        s->retries_max += s->retries_max < RETRIES_MAX;
        s->scan_ms = 0;
        if (t == first_of(topic)) { /* after a probe, that has one more try */
            recover(s, topic);
        }
    }
    if (pattern_refute(&s->closers, message_topic(t->message))) {
        release_anticipated(s);
    }
}

/* A later message that shows whether the first one is at fault, or NULL. For
 * lack of room, only a much smaller one can show that. */
static struct transfer *find_probe(const struct sender_topic *topic)
{
    const struct transfer *first = first_of(topic);
    struct transfer *in_turn = NULL;
    unsigned index = 0;
    for (struct list *it = first->in_topic.next;
         it != &topic->transfers && !transfer_at(it)->leaving; it = it->next) {
        struct transfer *t = transfer_at(it);
        if (message_size(t->message) <= message_size(first->message) / 2) {
            return t;
        }
        in_turn = index++ <= topic->probes % SENDER_PROBES ? t : in_turn;
    }
    return topic->refusal == REFUSAL_NO_ROOM ? NULL : in_turn;
}

/* Incoming messages wait for a full queue without a time limit, because
 * $misaddressed deletes at its bound. Even a message above the queue's
 * max_bytes passes once a consumer is idle. */
static bool awaits_local_room(const struct sender *s,
                              const struct sender_topic *topic)
{
    return s->peer->side == SIDE_LOCAL && topic->refusal == REFUSAL_NO_ROOM;
}

/* A queue with a limit in bytes accepts a small message although it is full. So
 * that proves little, and messages that can wait do. */
static bool is_probe_due(const struct sender *s,
                         const struct sender_topic *topic)
{
    bool can_wait = topic->refusal == REFUSAL_NO_ROOM && s->has_disk;
    return !awaits_local_room(s, topic) &&
           s->peer->now_ms - topic->since_ms >=
               (can_wait ? PATIENCE_LONG_MS : PROBE_AFTER_MS);
}

static bool is_hopeless(const struct sender *s, const struct transfer *t)
{
    const struct sender_topic *topic = t->topic;
    uint64_t blocked_ms = s->peer->now_ms - topic->since_ms;
    if (t->is_letter) { /* it may wait for the space of the backlog after it */
        return blocked_ms >= PROBE_AFTER_MS;
    }
    bool may_be_full = topic->refusal == REFUSAL_NO_ROOM || topic->count > 1;
    return !awaits_local_room(s, topic) && topic->others_pass &&
           topic->failures > 2 &&
           blocked_ms >= (may_be_full && s->has_disk ? PATIENCE_LONG_MS
                                                     : PATIENCE_SHORT_MS);
}

static void back_off(struct sender *s, struct sender_topic *topic,
                     bool was_retry)
{
    const struct schedule *sched =
        topic->refusal == REFUSAL_CLOSED ? &closing : &answered;
    uint64_t now_ms = s->peer->now_ms;
    topic->due_ms =
        now_ms + clamp(now_ms - topic->since_ms, sched->min_ms, sched->max_ms);
    sender_set_state(s, topic, TOPIC_BLOCKED); /* the others come first */
    if (was_retry) {
        s->retries_max =
            (unsigned)clamp(s->blocked_topics / TURNS_MAX, 1, RETRIES_MAX);
        s->retry_ms = now_ms + clamp((now_ms - topic->retry_ms) * sched->share,
                                     sched->pause_ms, sched->max_ms);
    }
}

/* The first message was refused before and after the probe was accepted. Those
 * in between were probes too, or are about as large. */
static void give_up_overtaken(struct sender *s, struct sender_topic *topic,
                              const char *error)
{
    while (topic->count > 0 && first_of(topic)->overtaken) {
        sender_give_up(s, first_of(topic), error);
    }
}

void retry_note_refused(struct sender *s, struct transfer *t, bool was_retry,
                        enum refusal_kind kind, const char *error)
{
    struct sender_topic *topic = t->topic;
    if (t->overtaken && was_retry) {
        give_up_overtaken(s, topic, error);
        recover(s, topic);
        return;
    }
    if (topic->state != TOPIC_BLOCKED) {
        block(s, topic);
        s->events->blocked(s->ctx, t, error);
        if (kind == REFUSAL_CLOSED) {
            pattern_add(&s->closers, message_topic(t->message));
        }
    } else if (!was_retry) {
        return; /* it was in flight when the topic became blocked */
    }
    topic->refusal = kind;
    topic->error = error;
    if (was_retry && t != first_of(topic)) {
        topic->probes++;
        back_off(s, topic, true);
        return;
    }
    topic->failures++;
    topic->others_pass = topic->accepted != s->accepted;
    topic->accepted = s->accepted;
    if (is_hopeless(s, t)) {
        if (!t->is_letter) {
            back_off(s, topic, was_retry);
        }
        sender_give_up(s, t, error);
    } else if (is_probe_due(s, topic) && find_probe(topic) != NULL) {
        /* At once, so that the broker's state is still the same. */
        topic->probes_next = true;
        list_remove(&topic->link);
        list_push_front(&s->blocked, &topic->link);
        s->scan_ms = 0;
    } else {
        back_off(s, topic, was_retry);
    }
}

/* ---- sending */

static void send_retry(struct sender *s, struct sender_topic *topic)
{
    while (topic->count > 0 && !first_of(topic)->leaving) {
        struct transfer *t = topic->probes_next ? find_probe(topic) : NULL;
        t = t != NULL ? t : first_of(topic);
        topic->probes_next = false;
        if (sender_send(s, t)) {
            topic->retry = t;
            topic->retry_ms = s->peer->now_ms;
            s->retries++;
            return;
        }
    }
    s->solo = NULL;
}

static void step_blocked(struct sender *s)
{
    uint64_t now_ms = s->peer->now_ms;
    LIST_FOREACH_SAFE (it, &s->blocked) {
        struct sender_topic *topic = topic_at(it);
        if (topic->count == 0) {
            sender_release(s, topic);
            continue;
        }
        if (topic->in_flight > 0 || topic->due_ms > now_ms ||
            s->retry_ms > now_ms || s->retries >= s->retries_max) {
            continue;
        }
        if (topic->refusal == REFUSAL_CLOSED) {
            s->solo = topic;
            break;
        }
        if (!sender_may_send(s)) {
            return;
        }
        send_retry(s, topic);
    }
    s->scan_ms = now_ms + SCAN_MS;
}

static void step_recovering(struct sender *s, struct sender_topic *topic)
{
    if (topic->count == 0
            ? s->peer->now_ms >= topic->due_ms
            : topic->window >= RECOVERED_WINDOW && topic->leaving == 0) {
        sender_release(s, topic);
        return;
    }
    LIST_FOREACH_SAFE (it, &topic->transfers) {
        struct transfer *t = transfer_at(it);
        if (t->in_flight) {
            continue;
        }
        if (t->leaving || topic->in_flight >= topic->window ||
            !sender_may_send(s)) {
            return;
        }
        (void)sender_send(s, t);
    }
}

void retry_step(struct sender *s)
{
    if (s->solo == NULL && s->peer->now_ms >= s->scan_ms) {
        step_blocked(s);
    }
    if (s->solo != NULL) {
        if (s->in_flight == 0) {
            send_retry(s, s->solo);
        }
        return;
    }
    LIST_FOREACH_SAFE (it, &s->recovering) {
        step_recovering(s, topic_at(it));
    }
}

struct sender_blockage sender_blockage(const struct sender *s)
{
    struct sender_blockage oldest = {.since_ms = UINT64_MAX};
    LIST_FOREACH_LINK (it, &s->blocked) {
        const struct sender_topic *topic = topic_at(it);
        if (topic->count > 0 && topic->since_ms < oldest.since_ms) {
            oldest = (struct sender_blockage){first_of(topic), topic->error,
                                              topic->since_ms};
        }
    }
    return oldest;
}
