#include "broker/state/ground/groups/slow_start.h"

#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/internal.h"

#include <assert.h>

void slow_start_reset(struct groups *gs, struct group_member *m)
{
    if (gs->level < SLOW_START_LEVEL) {
        return;
    }
    /* A private reader of a stream takes no message from another client. */
    bool applies = m->qos == 0 && m->node != 0 && group_depth(m->group) > 0 &&
                   !m->group->policy.private_reader;
    m->slow_start_ms = applies ? SLOW_START_WAITING : 0;
}

void slow_start_note_job(struct groups *gs, struct group_member *m)
{
    assert(!slow_start_is_pausing(m));
    if (m->slow_start_ms == SLOW_START_WAITING) {
        rows_touch(gs->rows, &m->row);
        m->slow_start_ms = gs->now_ms + SLOW_START_PAUSE_MS;
        groups_member_arm(gs, m);
    }
}

void slow_start_end(struct groups *gs, struct group_member *m)
{
    rows_touch(gs->rows, &m->row);
    m->slow_start_ms = 0;
    groups_member_review(m);
    groups_member_arm(gs, m);
    groups_serve(gs, m->group);
}
