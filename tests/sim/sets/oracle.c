/* A set's counts are compared with those of its queue, which the product keeps
 * at each place where a job ends. */
#include "tests/sim/sets/sets.h"

#include "base/mem.h"
#include "base/saturating.h"
#include "broker/state/model/machine_internal.h"
#include "tests/support/silent_events.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

struct sets_name sets_group_name(const struct sets_run *run, unsigned queue,
                                 enum sets_which which)
{
    struct sets_name name;
    (void)snprintf(name.text, sizeof name.text, "$queue/q%u/%c", queue,
                   "#+"[(run->queues[queue].generation + which) % 2]);
    return name;
}

struct group *sets_group(const struct sets_run *run, unsigned queue,
                         enum sets_which which)
{
    const struct sets_name name = sets_group_name(run, queue, which);
    return groups_named(run->reference->groups, bytes_str(name.text));
}

static uint64_t jobs_in(const struct group *g)
{
    return g != NULL ? group_unfinished(g) + g->newer_count : 0;
}

uint64_t sets_jobs_left(const struct sets_run *run, unsigned queue)
{
    return jobs_in(sets_group(run, queue, SETS_CURRENT)) +
           jobs_in(sets_group(run, queue, SETS_PREVIOUS));
}

unsigned sets_topic_of(uint64_t job)
{
    return (unsigned)(hash_u64(job) % SETS_TOPICS);
}

static uint64_t number_in(struct bytes payload)
{
    struct reader r = reader_of(payload);
    return reader_u64(&r);
}

/* ---- follow-ups */

static struct bytes text_of(const struct message *msg, const char *name)
{
    struct reader r = reader_of(message_properties(msg));
    struct property p;
    while (reader_left(&r) > 0 && property_next(&r, &p)) {
        if (p.id == PROPERTY_USER && bytes_equal_str(p.value, name)) {
            return p.pair;
        }
    }
    sim_fail("T2: a follow-up lacks %s", name);
    return bytes_str("0");
}

static uint32_t count_of(const struct message *msg, const char *name)
{
    struct bytes text = text_of(msg, name);
    char *copy = mem_strndup((const char *)text.p, text.len);
    uint32_t count = (uint32_t)strtoul(copy, NULL, 10);
    mem_free(copy);
    return count;
}

static uint64_t losses_since(const struct set_queue *q, const struct group *g)
{
    uint64_t count = 0;
    for (unsigned why = 0; why < GROUP_LOSSES; why++) {
        count += g->counts.dropped[why] - q->before.dropped[why];
    }
    return count;
}

static bool has_right_counts(const struct sets_run *run, unsigned queue,
                             const struct job_set_counts *c)
{
    const struct set_queue *q = &run->queues[queue];
    const struct group *g = sets_group(run, queue, SETS_CURRENT);
    uint64_t acknowledged = 0;
    for (size_t i = 0; i < SETS_SIZE_MAX; i++) {
        acknowledged += q->is_acknowledged[i];
    }
    if (c->size != q->size || c->added != q->added || c->done > acknowledged ||
        c->done + c->failed + c->cancelled + c->unfinished != q->size ||
        q->is_cancelled != (c->state == JOB_SET_CANCELLED)) {
        return false;
    }
    /* Purged records on disk count when they are removed. */
    if (q->has_strangers || (q->is_purged && c->state != JOB_SET_FINISHED)) {
        return true;
    }
    /* A group's counts end with it. A job that left its set would be seen. */
    if (q->has_two_groups) {
        return c->state != JOB_SET_FINISHED || sets_jobs_left(run, queue) == 0;
    }
    uint64_t cancelled = 0;
    for (unsigned why = GROUP_LOSSES; why < GROUP_DROPS; why++) {
        cancelled += g->counts.dropped[why] - q->before.dropped[why];
    }
    uint64_t left = jobs_in(g) + q->size - q->added;
    uint64_t failed =
        losses_since(q, g) + g->counts.dead_letters - q->before.dead_letters;
    /* A job that expires on the way to its consumer is not in these counts. */
    if (sets_has_expiry(q->opened)) {
        failed = max_u64(failed, c->failed);
    }
    sim_trace(sim_current,
              "its queue: %" PRIu64 " failed, %" PRIu64 " cancelled, %" PRIu64
              " left",
              failed, cancelled, left);
    if (c->state == JOB_SET_CANCELLED) {
        return c->failed == failed && c->unfinished == group_inflight(g) &&
               c->cancelled + c->unfinished == cancelled + left;
    }
    return c->failed == failed && c->cancelled == cancelled &&
           c->unfinished == left &&
           (left == 0) == (c->state == JOB_SET_FINISHED);
}

static void check_newest_have_run(const struct set_queue *q,
                                  const struct group *g)
{
    if (q->has_strangers || q->has_two_groups || !g->policy.latest_only ||
        g->policy.max_age_s > 0 || sets_has_expiry(q->opened) ||
        losses_since(q, g) > 0) {
        return;
    }
    for (unsigned topic = 0; topic < SETS_TOPICS; topic++) {
        if (q->newest[topic] / SETS_SIZE_MAX == q->opened &&
            q->started[topic] != q->newest[topic]) {
            sim_fail("T5: job %" PRIu64 " has not run", q->newest[topic]);
        }
    }
}

static struct job_set_counts counts_of(const struct message *msg)
{
    struct job_set_counts c = {.state = JOB_SET_FINISHED,
                               .size = count_of(msg, "set-size"),
                               .added = count_of(msg, "set-added"),
                               .done = count_of(msg, "set-done"),
                               .failed = count_of(msg, "set-failed"),
                               .cancelled = count_of(msg, "set-cancelled"),
                               .unfinished = count_of(msg, "set-unfinished")};
    if (bytes_equal_str(text_of(msg, "set-state"), "cancelled")) {
        c.state = JOB_SET_CANCELLED;
    } else if (!bytes_equal_str(text_of(msg, "set-state"), "finished")) {
        c.state = JOB_SET_DEADLINE;
    }
    return c;
}

static bool on_publish(void *ctx, struct message *msg, uint64_t index)
{
    struct sets_run *run = ctx;
    if (!bytes_equal_str(message_topic(msg), SETS_FOLLOW_UP) ||
        sim_current->failed) {
        return false;
    }
    uint64_t number = number_in(message_payload(msg));
    unsigned queue = (unsigned)(number % SETS_QUEUES);
    struct set_queue *q = &run->queues[queue];
    const struct job_set_counts c = counts_of(msg);
    sim_trace(sim_current,
              "queue %u, set %u: %s, %u done, %u failed, %u cancelled of %u",
              queue, q->opened, job_set_state_name(c.state), c.done, c.failed,
              c.cancelled, c.size);
    if (!q->is_open || number / SETS_QUEUES != q->opened) {
        sim_fail("T1: a second follow-up at %" PRIu64, index);
    } else if (!has_right_counts(run, queue, &c)) {
        sim_fail("T2: the follow-up at %" PRIu64 " has wrong counts", index);
    } else if (c.state == JOB_SET_FINISHED) {
        check_newest_have_run(q, sets_group(run, queue, SETS_CURRENT));
    }
    q->is_open = false;
    sim_totals.sets++;
    sim_totals.sets_of_two_groups += q->has_two_groups;
    return false;
}

/* ---- the log */

static void note_open(struct sets_run *run, const struct command_publish *p)
{
    uint64_t number = number_in(p->message.payload);
    unsigned queue = (unsigned)(number % SETS_QUEUES);
    struct set_queue *q = &run->queues[queue];
    const struct group *g = sets_group(run, queue, SETS_CURRENT);
    const struct lane *letters =
        g != NULL ? group_letters(run->reference->lanes, g) : NULL;
    if (q->is_open || number / SETS_QUEUES != q->opened + 1) {
        sim_fail("T1: set %" PRIu64 " is opened twice", number);
    }
    q->opened++;
    q->is_open = true;
    q->size = p->step.set.number;
    q->added = 0;
    q->is_cancelled = q->is_purged = false;
    q->has_two_groups = g == NULL;
    q->has_strangers = sets_jobs_left(run, queue) > 0 ||
                       (letters != NULL && letters->request_count > 0);
    q->before = g != NULL ? g->counts : (struct group_counts){0};
    memset(q->is_acknowledged, 0, sizeof q->is_acknowledged);
    memset(q->is_overtaken, 0, sizeof q->is_overtaken);
    memset(q->is_outdated, 0, sizeof q->is_outdated);
}

/* Each name of a set or a group, and each topic, has its queue's digit. */
static unsigned queue_in(struct bytes text)
{
    size_t at = 0;
    while (text.p[at] < '0' || text.p[at] > '9') {
        at++;
    }
    return text.p[at] - (unsigned)'0';
}

static void note_job(struct sets_run *run, const struct command_publish *p)
{
    struct set_queue *q = &run->queues[queue_in(p->message.topic)];
    uint64_t job = number_in(p->message.payload);
    if (!q->is_open || q->is_cancelled || q->added == q->size ||
        job != (uint64_t)q->opened * SETS_SIZE_MAX + q->added) {
        sim_fail("T3: job %" PRIu64 " is accepted out of turn", job);
    }
    q->is_outdated[q->added++] =
        q->is_overtaken[sets_topic_of(job)] && !q->has_two_groups;
    q->newest[sets_topic_of(job)] = q->last_job = job;
}

static void note_plain_job(struct sets_run *run,
                           const struct command_publish *p)
{
    struct set_queue *q = &run->queues[queue_in(p->message.topic)];
    q->has_strangers = true;
    q->is_overtaken[sets_topic_of(number_in(p->message.payload))] = true;
}

static void note_cancel(struct sets_run *run, const struct command_publish *p,
                        uint64_t id)
{
    unsigned queue = queue_in(p->delayed_id);
    struct set_queue *q = &run->queues[queue];
    /* One that comes after the last job has no effect. */
    if (!q->is_cancelled &&
        job_sets_get(&run->reference->sets, id)->is_cancelled) {
        q->is_cancelled = true;
        const struct group *g = sets_group(run, queue, SETS_CURRENT);
        q->delivered_at_cancel = g != NULL ? g->counts.delivered : 0;
    }
}

static void note_command(struct sets_run *run, const struct command *c,
                         const struct machine_result *result)
{
    if (c->type == COMMAND_DRAIN) {
        run->queues[queue_in(c->drain.group)].is_purged = true;
    } else if (c->type == COMMAND_LETTERS) {
        run->queues[queue_in(c->letters.name)].has_strangers = true;
    }
    if (!command_publishes(c) || result->ignored || result->duplicate ||
        result->reason != REASON_SUCCESS) {
        return;
    }
    if (c->publish.step.set.action == JOB_SET_OPEN) {
        note_open(run, &c->publish);
    } else if (c->publish.step.set.action == JOB_SET_ADD) {
        note_job(run, &c->publish);
    } else if (c->publish.delayed) {
        note_cancel(run, &c->publish, result->id);
    } else if (c->publish.step.needs_group) {
        note_plain_job(run, &c->publish);
    }
}

static void check_running(struct set_queue *q, const struct group *g)
{
    bool is_running[SETS_TOPICS] = {0};
    LIST_FOREACH_LINK (it, &g->members) {
        const struct group_member *m =
            container_of(it, const struct group_member, link);
        LIST_FOREACH_LINK (held, &m->entries) {
            const struct group_entry *e =
                container_of(held, const struct group_entry, link);
            uint64_t job = number_in(message_payload(e->body->message));
            unsigned topic = sets_topic_of(job);
            bool is_late = job < q->started[topic] && job > q->inherits_upto &&
                           job >= SETS_SIZE_MAX;
            if (g->policy.latest_only && (is_running[topic] || is_late)) {
                sim_fail("T5: job %" PRIu64 " runs beside or after %" PRIu64,
                         job, q->started[topic]);
            }
            if (g->policy.latest_only && job / SETS_SIZE_MAX == q->opened &&
                q->is_outdated[job % SETS_SIZE_MAX]) {
                sim_fail("T7: job %" PRIu64 " runs, but is outdated", job);
            }
            is_running[topic] = true;
            q->started[topic] = max_u64(q->started[topic], job);
        }
    }
}

static void check_queues(struct sets_run *run)
{
    for (unsigned i = 0; i < SETS_QUEUES; i++) {
        struct set_queue *q = &run->queues[i];
        const struct group *g = sets_group(run, i, SETS_CURRENT);
        if (sets_group(run, i, SETS_PREVIOUS) != NULL) {
            q->has_two_groups = true;
            q->inherits_upto = q->last_job;
        }
        if (g == NULL) {
            continue;
        }
        check_running(q, g);
        if (q->is_cancelled && !q->has_strangers && !q->has_two_groups &&
            g->counts.delivered != q->delivered_at_cancel) {
            sim_fail("T4: a job of queue %u starts after its cancellation", i);
        }
    }
}

static struct machine_at position_of(const struct cluster_entry *e)
{
    return (struct machine_at){e->index, e->stamp_ms, e->node, e->incarnation,
                               e->level};
}

/* The oracle needs the state between the commands of an entry. */
static bool on_begin(void *ctx, struct command_place place,
                     const struct command *c,
                     const struct observed_message *message)
{
    struct sets_run *run = ctx;
    run->depth++;
    if (message == NULL) {
        run->command = c;
        run->number = place.number;
    }
    return true;
}

static void on_end(void *ctx)
{
    struct sets_run *run = ctx;
    if (--run->depth == 0) {
        note_command(run, run->command, &run->results[run->number - 1]);
        check_queues(run);
    }
}

struct sets_run *sets_run_of(const struct mq_node *n)
{
    void **shared = sim_node_shared(n->node);
    if (*shared == NULL) {
        struct sets_run *run = mem_zalloc(1, sizeof *run);
        run->events = silent_events;
        run->events.publish = on_publish;
        run->reference = machine_create(
            &(struct machine_options){.events = &run->events, .ctx = run});
        run->observer = (struct machine_observer){
            .begin = on_begin, .end = on_end, .ctx = run};
        machine_observe(run->reference, &run->observer);
        *shared = run;
    }
    return *shared;
}

void sets_witness(void *m, const struct cluster_entry *e)
{
    struct sets_run *run = sets_run_of(m);
    if (e->index <= run->index) {
        return;
    }
    run->index = e->index;
    const struct machine_at at = position_of(e);
    size_t max = e->payload.len / 4 + 1; /* a command has at least four bytes */
    run->results = mem_zalloc(max, sizeof *run->results);
    if (machine_apply(run->reference, &at, e->payload, run->results, max) < 0) {
        sim_fail("entry %" PRIu64 " cannot be applied", e->index);
    }
    mem_free(run->results);
}

void sets_witness_node(void *m, const struct cluster_entry *e, uint64_t node,
                       uint64_t incarnation, bool up)
{
    struct sets_run *run = sets_run_of(m);
    uint64_t *live = &run->live[node];
    if (e->index < run->index ||
        (up ? *live >= incarnation : *live != incarnation)) {
        return;
    }
    const struct machine_at at = position_of(e);
    run->index = e->index;
    *live = up ? incarnation : 0;
    (up ? machine_node_up : machine_node_down)(run->reference, &at, node,
                                               incarnation);
}

void sets_witness_level(void *m, const struct cluster_entry *e)
{
    struct sets_run *run = sets_run_of(m);
    if (e->index > run->index) {
        const struct machine_at at = position_of(e);
        run->index = e->index;
        machine_level_raised(run->reference, &at);
    }
}

static void check_key(void *ctx, const struct row *row)
{
    if (container_of(row, const struct latest_key, row)->letter == 0) {
        sim_fail("T6: the row of a topic outlasts its jobs");
    }
}

void sets_verdict(const void *m)
{
    const struct sets_run *run = sets_run_of(m);
    if (default_node_hash(m) != machine_hash(run->reference)) {
        sim_fail("T6: a node differs from the reference");
    }
    latest_rows(&run->reference->latest, check_key, NULL);
}
