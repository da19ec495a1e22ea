/* Invariants J1, J7, J11 and J12, from a census of the reference machine's
 * memory and lanes. The oracle decides by itself which jobs are eligible. */
#include "tests/sim/jobs/jobs.h"

#include "broker/mqtt/share_key.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/model/backlog.h"
#include "broker/state/model/side_lanes.h"

#include <stdio.h>

#define UNSENT_MAX_US (2 * JOBS_SECOND)
/* Looking past blocked jobs takes a few commits for each head of them. */
#define HEAD_TAKES_US (300 * JOBS_MS)

struct census {
    struct jobs *jobs;
    const struct lane *lane; /* that is being read */
    struct {
        bool assigned;
        bool blocked; /* in a back-off, or with an offline member */
    } places[JOBS_MAX + 1];
    struct {
        uint32_t assigned;
        uint64_t first_rank;
    } keys[JOBS_MAX + 1];
};

static uint32_t note_job(struct census *c, struct bytes payload, bool blocked)
{
    uint32_t number = jobs_number_of(payload);
    struct job *job = &c->jobs->jobs[number];
    uint64_t *first = &c->keys[job->key].first_rank;
    if (job->seen_at == c->jobs->sim->now || job->vanished) {
        sim_fail("J1: job %u is in two places", number);
    }
    job->seen_at = c->jobs->sim->now;
    c->places[number].blocked = blocked;
    *first = *first == 0 || job->rank < *first ? job->rank : *first;
    return number;
}

static void note_entry(void *ctx, const struct row *row)
{
    struct census *c = ctx;
    if (row->table != ROW_GROUP_ENTRY) {
        return;
    }
    const struct group_entry *e =
        container_of(row, const struct group_entry, row);
    bool blocked = e->deferred || (e->member != NULL && e->member->node == 0);
    uint32_t number = note_job(c, message_payload(e->body->message), blocked);
    uint32_t *assigned = &c->keys[c->jobs->jobs[number].key].assigned;
    uint32_t max = c->jobs->scenario.max_inflight_per_key;
    c->places[number].assigned = e->member != NULL;
    *assigned += e->state == GROUP_ENTRY_ASSIGNED;
    if (max != 0 && *assigned > max) {
        sim_fail("J11: the key of job %u has %u in flight", number, *assigned);
    }
}

static bool note_record(void *ctx, const struct lane_item *item)
{
    struct census *c = ctx;
    struct lane_job job;
    if (!lane_job_decode(&job, c->lane, item->record.note)) {
        return false;
    }
    (void)note_job(c, item->record.message.payload,
                   job.due_ms > c->jobs->reference_ms);
    return true;
}

/* The reference has all its records in memory. */
static void take_census(struct census *c)
{
    struct machine *m = c->jobs->reference;
    groups_rows(machine_groups(m), note_entry, c);
    while ((c->lane = group_next_lane(jobs_group(c->jobs), c->lane)) != NULL) {
        const struct lane_range all = {.lane = (uint32_t)c->lane->row.key,
                                       .from = c->lane->front,
                                       .span = lane_span(c->lane)};
        struct lane_read *read = lane_read_begin(machine_lanes(m));
        uint32_t covered = 0;
        lane_read_add(read, &all);
        if (lane_read_walk(read, &all, note_record, c, &covered) != 0 ||
            covered != all.span) {
            sim_fail("lane %u cannot be read", all.lane);
        }
        lane_read_end(read);
    }
}

/* ---- J7 */

static bool hashes(const struct jobs *j)
{
    return jobs_group(j)->policy.strategy == SHARE_HASH_TOPIC;
}

static bool is_eligible(const struct census *c, uint32_t number)
{
    const struct jobs_scenario *s = &c->jobs->scenario;
    const struct job *job = &c->jobs->jobs[number];
    bool reserved = c->places[number].assigned;
    uint32_t others = c->keys[job->key].assigned - reserved;
    if (job->seen_at != c->jobs->sim->now || job->holders > 0 ||
        job->acknowledged || c->places[number].blocked ||
        (reserved && hashes(c->jobs))) {
        return false;
    }
    bool is_first = c->keys[job->key].first_rank == job->rank;
    if (s->ordered) {
        return is_first && others == 0;
    }
    return s->max_inflight_per_key == 0 ||
           (is_first && others < s->max_inflight_per_key);
}

/* The subscribed consumer that the hash prefers, or NULL. */
static const struct job_consumer *home_of(const struct jobs *j,
                                          const struct job *job)
{
    char text[32];
    (void)snprintf(text, sizeof text, JOBS_TOPIC, job->topic);
    uint64_t key = share_key_of_message((struct bytes){0}, bytes_str(text),
                                        (struct bytes){0});
    const struct job_consumer *home = NULL;
    uint64_t lowest = UINT64_MAX;
    for (size_t i = 0; i < j->consumer_count; i++) {
        (void)snprintf(text, sizeof text, JOBS_CLIENT, i);
        uint64_t rank = share_rank(key, share_identity(bytes_str(text)));
        if (j->consumers[i].state == CONSUMER_SUBSCRIBED && rank < lowest) {
            home = &j->consumers[i];
            lowest = rank;
        }
    }
    return home;
}

static bool has_idle_consumer(const struct jobs *j, const struct job *job)
{
    const struct job_consumer *home = hashes(j) ? home_of(j, job) : NULL;
    for (size_t i = 0; i < j->consumer_count; i++) {
        const struct job_consumer *c = &j->consumers[i];
        if (c->idle_since != 0 && j->sim->now > c->idle_since + JOBS_SECOND &&
            (home == NULL || home == c)) {
            return true;
        }
    }
    return false;
}

/* A member's hold after a time-out also keeps jobs from idle members. */
static bool may_wait(const struct jobs *j)
{
    const struct group *g = jobs_group(j);
    return g->policy.strategy == SHARE_STICKY || g->held > 0 ||
           j->paused_at != 0 || groups_gate_is_closed(g) ||
           j->sim->now < j->stable_from ||
           machine_level(j->reference) < (hashes(j) ? 4U : 3U);
}

void jobs_oracle_step(struct jobs *j)
{
    uint64_t now = j->sim->now;
    struct census census = {.jobs = j};
    take_census(&census);
    bool waits = may_wait(j);
    uint64_t max_us = UNSENT_MAX_US - JOBS_SECOND;
    if (j->scenario.head_max != 0) {
        max_us += j->published / j->scenario.head_max * HEAD_TAKES_US;
    }
    for (uint32_t number = 1; number <= j->published; number++) {
        struct job *job = &j->jobs[number];
        if (job->seen_at != now) {
            job->vanished |= job->rank != 0 && !job->acknowledged;
        }
        if (waits || !is_eligible(&census, number)) {
            job->unsent_since = 0;
        } else if (job->unsent_since == 0) {
            job->unsent_since = now;
        }
        if (job->unsent_since == 0 || now <= job->unsent_since + JOBS_SECOND ||
            !has_idle_consumer(j, job)) {
            job->overdue_since = now;
        } else if (now > job->overdue_since + max_us) {
            sim_fail("J7: job %u stays unsent beside an idle consumer", number);
        }
    }
}

/* ---- J12 */

void jobs_oracle_shares(const struct jobs *j)
{
    size_t share = j->published / j->consumer_count;
    size_t tolerance = share / 5 + 2;
    for (size_t i = 0; j->scenario.equal && i < j->consumer_count; i++) {
        size_t received = j->consumers[i].received;
        if (received > share + tolerance || received + tolerance < share) {
            sim_fail("J12: one of %zu equal consumers has got %zu of %u jobs",
                     j->consumer_count, received, j->published);
        }
    }
}
