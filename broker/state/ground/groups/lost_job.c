#include "broker/state/ground/groups/lost_job.h"

#include "broker/mqtt/identity.h"
#include "broker/state/ground/groups/claims.h"
#include "broker/state/ground/groups/internal.h"

/* Unexplained losses that make a job worth reporting. */
#define UNEXPLAINED_MIN 5U
/* A restart rarely follows a delivery so closely. */
#define PROMPT_MS 1000U

/* A job that ends in a side lane goes unnoticed while the group has others. */
static bool is_unfinished(const struct group *g)
{
    const struct lost_job *job = &g->lost_job;
    return job->is_shelved ? g->sides != NULL
                           : groups_entry(g->groups, job->id) != NULL;
}

/* The cause is in flight at every loss, so no job beside it has had more
 * deliveries. NULL if the member was sent nothing. */
static const struct group_entry *likeliest_cause(const struct group_member *m)
{
    const struct group_entry *best = NULL;
    LIST_FOREACH_LINK (it, &m->entries) {
        const struct group_entry *e =
            container_of(it, const struct group_entry, link);
        bool is_better =
            best == NULL || e->deliveries > best->deliveries ||
            (e->deliveries == best->deliveries && e->row.key < best->row.key);
        if (is_better && !e->offered && !e->parked) {
            best = e;
        }
    }
    return best;
}

/* A rolling restart can pass a long job from one consumer to the next. But it
 * ends only connections that are older than the job's first loss. */
static bool fits_restart(const struct lost_job *job,
                         const struct group_entry *e)
{
    const struct group_member *m = e->member;
    return m->since < job->first_index &&
           m->changed_ms >= e->assigned_ms + PROMPT_MS;
}

static void note(const struct group_member *m)
{
    struct group *g = m->group;
    const struct groups *gs = g->groups;
    struct lost_job *job = &g->lost_job;
    const struct group_entry *e = likeliest_cause(m);
    if (e == NULL || m->end == GROUP_END_EXCUSED) {
        return;
    }
    bool is_known = lost_job_is_recent(job, gs->now_ms) && is_unfinished(g);
    bool is_other = e->row.key != job->id;
    if (is_known && is_other && e->deliveries <= job->deliveries) {
        return;
    }
    /* Several such jobs take turns, and then they share the record. */
    if (!is_known || (is_other && job->unexplained < 2)) {
        *job =
            (struct lost_job){.first_ms = gs->now_ms, .first_index = gs->index};
    }
    job->id = e->row.key;
    job->message_id =
        identity_number(message_publisher(e->body->message), e->body->row.key);
    job->last_ms = gs->now_ms;
    job->losses++;
    job->unexplained += !fits_restart(job, e);
    job->deliveries = e->deliveries;
    job->is_shelved = false;
}

void lost_job_note_offline(const struct group_member *m)
{
    if (!group_member_is_absent(m)) {
        note(m);
    }
}

void lost_job_note_unclaimed(const struct group_member *m)
{
    if (group_member_is_absent(m)) {
        note(m);
    }
}

void lost_job_note_shelved(const struct group_entry *e, bool is_shelved)
{
    if (e->row.key == e->group->lost_job.id) {
        e->group->lost_job.is_shelved = is_shelved;
    }
}

const struct lost_job *lost_job_of(const struct group *g)
{
    const struct lost_job *job = &g->lost_job;
    return job->unexplained >= UNEXPLAINED_MIN &&
                   job->last_ms >= job->first_ms + LOST_JOB_SPAN_MS &&
                   is_unfinished(g)
               ? job
               : NULL;
}
