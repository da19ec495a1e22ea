/* UNSUBSCRIBE is how a consumer stops gracefully: it gets nothing new, and
 * keeps the jobs that it was sent, with their keys, until it has finished them.
 * For publishers the member is gone at once. */
#include "broker/state/ground/groups/internal.h"

#include "base/planted.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/claims.h"

#include <assert.h>

void groups_leaving_begin(struct groups *gs, struct group_member *m)
{
    m->leaving = true;
    m->unsubscribed_ms = gs->now_ms;
    m->group->leaving++;
    gs->leaving++;
    gs->subscribed[m->durable][m->qos]--;
    groups_member_serves_changed(m);
}

void groups_unsubscribe(struct groups *gs, struct group_member *m)
{
    struct group *g = m->group;
    assert(!m->leaving);
    if (gs->level < LEAVING_LEVEL || m->assigned == 0 ||
        PLANTED(leave_at_once)) {
        groups_leave(gs, m);
        return;
    }
    rows_touch(gs->rows, &m->row);
    groups_leaving_begin(gs, m);
    groups_recall(gs, m);
    groups_member_arm(gs, m);
    gs->events.changed(gs->events.ctx, g, m, false);
    groups_serve(gs, g);
}

void groups_extend_leaving(struct groups *gs, struct group_member *m)
{
    if (m->leaving) {
        rows_touch(gs->rows, &m->row);
        m->unsubscribed_ms = gs->now_ms;
        groups_member_arm(gs, m);
    }
}

/* With a time-out, each job has its own deadline, which the consumer can
 * extend. */
uint64_t groups_leave_deadline(const struct group_member *m)
{
    if (group_member_is_absent(m)) {
        return groups_claim_deadline(m);
    }
    return m->leaving && m->group->policy.ack_timeout_s == 0
               ? m->unsubscribed_ms + GROUP_LEAVE_MS
               : GROUP_NEVER;
}

void groups_leaving_end(struct groups *gs, struct group_member *m)
{
    m->group->leaving -= m->leaving;
    gs->leaving -= m->leaving;
    gs->subscribed[m->durable][m->qos] += m->leaving;
    m->leaving = false;
    m->unsubscribed_ms = 0;
}

void groups_member_resume(struct groups *gs, struct group_member *m)
{
    if (m->leaving && m->assigned == 0) {
        groups_leave(gs, m);
    } else {
        groups_serve(gs, m->group);
    }
}
