#include "broker/session/core/sequencer.h"

#include "base/mem.h"
#include "base/planted.h"
#include "broker/session/core/host_state.h"

#include <assert.h>

struct sequenced_subscription {
    struct sequenced entry;
    uint64_t number;
};

struct sequencer *sequencer_get(struct session *s)
{
    struct sequencer *q = s->publisher->sequencer;
    if (q == NULL) {
        q = s->publisher->sequencer = mem_zalloc(1, sizeof(*q));
        q->session = s;
        list_init(&q->link);
        list_init(&q->gate);
        list_init(&q->line);
        q->place = &q->gate;
    }
    return q;
}

/* ---- entries */

static void insert(struct sequencer *q, struct sequenced *e, struct list *next)
{
    struct session *s = q->session;
    e->since_ms = s->host->now_ms;
    e->is_in_line = false;
    list_insert_between(next->prev, next, &e->link);
    q->bytes += e->bytes;
    q->request_bytes += e->kind == SEQUENCED_REQUEST ? e->bytes : 0;
    q->preceding_acks += e->precedes_acks;
    q->acks += e->kind == SEQUENCED_ACK;
    q->has_placeholder |= e->kind == SEQUENCED_PLACEHOLDER;
    host_state(s->host)->sequenced_bytes += e->bytes;
    s->sequencing = true;
}

void sequencer_add(struct session *s, struct sequenced *e)
{
    assert(!s->ending);
    struct sequencer *q = sequencer_get(s);
    insert(q, e, &q->gate);
    sequencer_wake(s);
}

static void free_entry(struct sequencer *q, struct sequenced *e)
{
    if (e->kind == SEQUENCED_SUBSCRIPTION) {
        (void)u64map_remove(
            &q->subscriptions,
            container_of(e, struct sequenced_subscription, entry)->number);
        if (q->subscriptions.count == 0) {
            u64map_close(&q->subscriptions);
        }
    }
    assert(q->bytes >= e->bytes);
    q->bytes -= e->bytes;
    q->line_bytes -= e->is_in_line ? e->bytes : 0;
    q->request_bytes -= e->kind == SEQUENCED_REQUEST ? e->bytes : 0;
    q->preceding_acks -= e->precedes_acks;
    q->acks -= e->kind == SEQUENCED_ACK;
    q->has_placeholder &= e->kind != SEQUENCED_PLACEHOLDER;
    host_state(q->session->host)->sequenced_bytes -= e->bytes;
    list_remove(&e->link);
    mem_free(e);
    q->session->sequencing = q->bytes > 0;
}

/* A subscription at the front precedes all entries, so it needs none. */
static void advance_gate(struct sequencer *q)
{
    q->gate_due_ms = 0;
    LIST_FOREACH_SAFE (it, &q->gate) {
        struct sequenced *e = container_of(it, struct sequenced, link);
        if (e->kind != SEQUENCED_SUBSCRIPTION) {
            break;
        }
        free_entry(q, e);
    }
}

void sequencer_move_to_line(struct sequencer *q, struct sequenced *e)
{
    assert(e == sequencer_first(&q->gate));
    list_remove(&e->link);
    list_push_back(&q->line, &e->link);
    q->line_bytes += e->bytes;
    q->preceding_acks -= e->precedes_acks;
    e->precedes_acks = false;
    e->is_in_line = true;
    e->since_ms = q->session->host->now_ms;
    advance_gate(q);
}

void sequencer_remove(struct sequencer *q, struct sequenced *e)
{
    bool was_first = q->gate.next == &e->link;
    free_entry(q, e);
    if (was_first) {
        advance_gate(q);
    }
}

bool sequencer_fits(const struct session *s, size_t more, size_t worker_bytes)
{
    size_t own = s->sequencing ? s->publisher->sequencer->bytes : 0;
    return own + host_state(s->host)->sequenced_bytes + 2 * more <=
           worker_bytes;
}

/* ---- when the first entries are tried */

void sequencer_wake(struct session *s)
{
    struct sequencer *q = sequencer_of(s);
    if (s->sequencing && !q->is_ready) {
        q->is_ready = true;
        list_remove(&q->link);
        list_push_back(&host_state(s->host)->sequencers_ready, &q->link);
    }
}

void sequencer_wake_at(struct sequencer *q, uint64_t due_ms)
{
    q->due_ms = due_ms < q->due_ms ? due_ms : q->due_ms;
}

void sequencer_rest(struct sequencer *q)
{
    q->is_ready = false;
    list_remove(&q->link);
    if (q->session->sequencing) {
        list_push_back(&host_state(q->session->host)->sequencers_idle,
                       &q->link);
    }
}

/* ---- subscriptions and commits */

uint64_t sequencer_subscribing(struct session *s)
{
    struct sequencer *q = sequencer_of(s);
    s->subscribing++;
    if (q == NULL || q->place == q->gate.next) {
        return 0;
    }
    struct sequenced_subscription *e = mem_alloc(sizeof(*e));
    *e = (struct sequenced_subscription){
        .entry = {.bytes = sizeof(*e), .kind = SEQUENCED_SUBSCRIPTION},
        .number = ++q->last_subscription};
    insert(q, &e->entry, q->place);
    (void)u64map_put(&q->subscriptions, e->number, e);
    return e->number;
}

void sequencer_subscribed(struct session *s, uint64_t number, uint64_t index)
{
    assert(s->subscribing > 0);
    s->subscribing--;
    struct publisher *p = s->publisher;
    uint64_t *after = p != NULL ? &p->log_index : &host_state(s->host)->opened;
    if (*after < index) {
        *after = index;
    }
    struct sequencer *q = sequencer_of(s);
    if (q == NULL) {
        return;
    }
    struct sequenced_subscription *e = u64map_get(&q->subscriptions, number);
    if (e != NULL) {
        sequencer_remove(q, &e->entry);
    }
    q->is_stalled = false;
    q->is_unrouted = false;
    if (!PLANTED(miss_subscription)) {
        sequencer_wake(s);
    }
}

/* A refusal can return before the results of earlier messages, so only a commit
 * shows that those are over too. */
void sequencer_returned(struct session *s, uint64_t sequence, uint64_t sent_ms,
                        bool committed)
{
    struct log_order *o = &s->publisher->logged;
    assert(o->open > 0 && sequence <= o->latest);
    if (--o->open == 0) {
        o->applied = o->latest;
    } else if (committed && o->applied < sequence) {
        o->applied = sequence;
    }
    struct sequencer *q = s->publisher->sequencer;
    if (q != NULL) {
        q->is_stalled = q->is_stalled && !committed;
        uint64_t took_ms = s->host->now_ms - sent_ms;
        if (took_ms < q->fastest_commit_ms ||
            sent_ms >= q->commit_ms + SEQUENCER_STALL_MS) {
            q->fastest_commit_ms = took_ms;
        }
        q->commit_ms = committed ? s->host->now_ms : 0;
        sequencer_wake(s);
    }
}

void sequencer_close(struct session *s)
{
    struct sequencer *q = sequencer_of(s);
    if (q != NULL) {
        assert(!s->sequencing);
        list_remove(&q->link);
        mem_free(q);
        s->publisher->sequencer = NULL;
    }
}
