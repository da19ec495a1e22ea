#include "broker/state/ground/groups/claims.h"

#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/internal.h"

#include <assert.h>

static void each_job(const struct group_member *m,
                     void (*fn)(struct group_entry *e))
{
    LIST_FOREACH_LINK (it, &m->entries) {
        fn(container_of(it, struct group_entry, link));
    }
}

void groups_make_absent(struct groups *gs, struct group_member *m,
                        struct bytes client_id)
{
    assert(m->jobs.claim != 0 && !m->durable && m->client_id.len == 0);
    rows_touch(gs->rows, &m->row);
    if (gs->level >= ABSENT_CLIENT_ID_LEVEL) {
        buf_add(&m->client_id, client_id.p, client_id.len);
    }
    if (!m->leaving) {
        groups_leaving_begin(gs, m);
        gs->events.changed(gs->events.ctx, m->group, m, false);
    }
    each_job(m, groups_suspects_ungive); /* they are counted by session */
    groups_member_set_session(gs, m, m->row.key);
    each_job(m, groups_suspects_give);
    groups_member_offline(gs, m);
}

uint64_t groups_claim_deadline(const struct group_member *m)
{
    uint64_t wait_ms =
        m->end == GROUP_END_EXCUSED ? GROUP_CLAIM_EXCUSED_MS : GROUP_CLAIM_MS;
    uint64_t timeout_ms = m->group->policy.ack_timeout_s * UINT64_C(1000);
    return m->changed_ms +
           (timeout_ms != 0 && timeout_ms < wait_ms ? timeout_ms : wait_ms);
}

struct group_member *groups_find_claim(const struct group *g, uint64_t claim,
                                       uint64_t session)
{
    if (g == NULL || claim == 0) {
        return NULL;
    }
    LIST_FOREACH_LINK (it, &g->members) {
        struct group_member *m = container_of(it, struct group_member, link);
        if (m->jobs.claim == claim && m->session != session) {
            return m;
        }
    }
    return NULL;
}

static void move_job(struct groups *gs, struct group_entry *e,
                     struct group_member *to)
{
    struct job_place place = {.state = JOB_STATE_ASSIGNED,
                              .member = to,
                              .time_ms = e->assigned_ms,
                              .handed = e->handed};
    groups_number(gs, &place);
    /* No recall takes a job that may be running. A failed node has not returned
     * its reservations, which come last. */
    if (to->jobs.concurrency == 0 || to->assigned < group_member_window(to)) {
        to->resent_upto = to->last_number;
    }
    job_move(e, &place);
    gs->events.assign(gs->events.ctx, e, to, true);
}

/* Of its oldest job, including the claim that is being made. Jobs keep their
 * order in a claim, so the count is of the job with the number 1. */
static unsigned count_claims(const struct group_member *m)
{
    if (list_empty(&m->entries)) {
        return 0;
    }
    const struct group_entry *oldest =
        container_of(m->entries.next, struct group_entry, link);
    return (oldest->number == 1 ? m->claims : 0U) +
           (m->end != GROUP_END_EXCUSED);
}

void groups_claim_jobs(struct groups *gs, struct group_member *from,
                       struct group_member *to)
{
    assert(group_member_is_absent(from) && from->jobs.claim == to->jobs.claim);
    unsigned claims = count_claims(from);
    /* A member that has had jobs already has no place for earlier ones. */
    bool keeps =
        to->last_number == 0 && to->assigned == 0 && claims <= GROUP_CLAIMS_MAX;
    LIST_FOREACH_SAFE (it, &from->entries) {
        struct group_entry *e = container_of(it, struct group_entry, link);
        if (keeps && e->handed == 1) {
            move_job(gs, e, to);
            to->claims = (uint8_t)claims;
        }
    }
    groups_leave(gs, from);
}
