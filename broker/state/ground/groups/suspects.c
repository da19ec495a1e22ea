/* A job that crashes its consumer takes all jobs on that connection with it,
 * and nothing shows which one was the cause. So the jobs of repeated losses
 * become suspects, and a new connection holds one suspect at a time. A crash
 * then identifies the job. Other jobs keep flowing beside a suspect, so that a
 * consumer's batches still fill.
 *
 * From SUSPECT_GROUPS_LEVEL on, each suspect that the connection acknowledges
 * lets it hold one more, so their number doubles with each batch. A crash with
 * several blames none. It needs an acknowledgement before it, so such crashes
 * cannot go on for ever. */
#include "broker/state/ground/groups/internal.h"

#include "base/planted.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/yield.h"

#include <assert.h>

/* ---- lost connections */

static bool is_sent(const struct group_entry *e)
{
    return !e->offered && !e->parked;
}

static bool is_near_last_attempt(const struct group_entry *e)
{
    uint32_t max = groups_max_deliveries(e->group);
    return max > 1 && e->deliveries + 1U >= max;
}

/* If one job becomes a suspect at its first loss, all do. Otherwise the cause
 * could come back as an ordinary job beside that suspect, and bury it. */
static enum group_end end_of(struct list *memberships)
{
    size_t sent = 0;
    bool urgent = false;
    LIST_FOREACH_LINK (it, memberships) {
        const struct group_member *m =
            container_of(it, struct group_member, session_link);
        LIST_FOREACH_LINK (at, &m->entries) {
            const struct group_entry *e =
                container_of(at, struct group_entry, link);
            sent += is_sent(e);
            urgent |= is_sent(e) && e->losses == 0 && is_near_last_attempt(e);
        }
    }
    if (sent == 1) {
        return GROUP_END_ONE_JOB;
    }
    return urgent ? GROUP_END_SUSPECTS : GROUP_END_LOST;
}

static size_t sent_suspects(struct list *memberships)
{
    size_t count = 0;
    LIST_FOREACH_LINK (it, memberships) {
        const struct group_member *m =
            container_of(it, struct group_member, session_link);
        LIST_FOREACH_LINK (at, &m->entries) {
            const struct group_entry *e =
                container_of(at, struct group_entry, link);
            count += is_sent(e) && groups_is_suspect(e);
        }
    }
    return count;
}

void groups_connection_ends(struct groups *gs, struct list *memberships,
                            bool excused)
{
    if (gs->level < SUSPECTS_LEVEL) {
        return;
    }
    enum group_end end = excused ? GROUP_END_EXCUSED : end_of(memberships);
    bool several =
        gs->level >= SUSPECT_GROUPS_LEVEL && sent_suspects(memberships) > 1;
    LIST_FOREACH_LINK (it, memberships) {
        struct group_member *m =
            container_of(it, struct group_member, session_link);
        rows_touch(gs->rows, &m->row);
        m->end = (uint8_t)end;
        m->lost_suspects = several;
        m->cleared_suspects = 0;
        groups_yield_note_end(m);
    }
}

bool groups_member_may_be_crashing(const struct group_member *m)
{
    if (m->group->policy.max_deliveries == 0 || m->end == GROUP_END_EXCUSED) {
        return false;
    }
    LIST_FOREACH_LINK (it, &m->entries) {
        const struct group_entry *e =
            container_of(it, struct group_entry, link);
        if (job_state_of(e) == JOB_STATE_ASSIGNED && e->number != 0 &&
            e->number <= m->lost_upto) {
            return true;
        }
    }
    return false;
}

struct group_loss groups_loss_of(const struct group_entry *e,
                                 enum group_end end)
{
    uint32_t max = groups_max_deliveries(e->group);
    if (max <= 1 || PLANTED(bury_bystanders)) {
        return (struct group_loss){0};
    }
    if (groups_is_suspect(e) && e->member->lost_suspects) {
        return (struct group_loss){.is_spared = true, .is_refunded = true};
    }
    bool identified = groups_is_suspect(e) || end == GROUP_END_ONE_JOB;
    bool suspect =
        e->losses > 0 || end == GROUP_END_SUSPECTS || is_near_last_attempt(e);
    return (struct group_loss){.losses = suspect ? GROUP_SUSPECT : 1U,
                               .is_spared = !identified};
}

/* ---- suspects that members hold */

/* The map's values are counts. */
static uintptr_t held_by(const struct groups *gs, uint64_t session)
{
    return (uintptr_t)u64map_get(&gs->suspects, session);
}

bool groups_suspect_bars(const struct group_entry *e,
                         const struct group_member *m)
{
    return groups_is_suspect(e) &&
           held_by(e->group->groups, m->session) > m->cleared_suspects;
}

void groups_suspects_clear(struct groups *gs, const struct group_entry *e)
{
    struct group_member *m = e->member;
    if (groups_is_suspect(e) && gs->level >= SUSPECT_GROUPS_LEVEL &&
        m != NULL && m->node != 0 && m->cleared_suspects < UINT16_MAX) {
        rows_touch(gs->rows, &m->row);
        m->cleared_suspects++;
    }
}

void groups_suspects_give(struct group_entry *e)
{
    if (groups_is_suspect(e)) {
        struct groups *gs = e->group->groups;
        uint64_t session = e->member->session;
        (void)u64map_put(&gs->suspects, session,
                         (void *)(held_by(gs, session) + 1));
    }
}

void groups_suspects_ungive(struct group_entry *e)
{
    if (!groups_is_suspect(e)) {
        return;
    }
    struct groups *gs = e->group->groups;
    uint64_t session = e->member->session;
    uintptr_t held = (uintptr_t)u64map_remove(&gs->suspects, session);
    assert(held > 0);
    if (held > 1) {
        (void)u64map_put(&gs->suspects, session, (void *)(held - 1));
    }
    if ((held == 1 || gs->level >= SUSPECT_GROUPS_LEVEL) &&
        gs->events.resume != NULL) {
        gs->events.resume(gs->events.ctx, e->member, true);
    }
}

/* ---- suspects that wait */

static bool id_before(const void *element, const void *id)
{
    const struct group_entry *e = element;
    return e->row.key < *(const uint64_t *)id;
}

void groups_suspects_wait(struct group_entry *e)
{
    struct group *g = e->group;
    if (groups_is_suspect(e)) {
        ordered_insert(&g->suspects,
                       ordered_seek(&g->suspects, id_before, &e->row.key), e);
    } else if (e->row.key < g->suspects_below) {
        g->suspects_below = e->row.key;
    }
}

void groups_suspects_unwait(struct group_entry *e)
{
    struct ordered *suspects = &e->group->suspects;
    if (groups_is_suspect(e)) {
        struct ordered_pos pos = ordered_seek(suspects, id_before, &e->row.key);
        assert(ordered_at(suspects, pos) == e);
        ordered_remove(suspects, pos);
    }
}

struct ordered_pos groups_suspects_skip(struct group *g)
{
    if (g->suspects.count == 0) {
        return ordered_first();
    }
    struct ordered_pos pos =
        ordered_seek(&g->waiting, id_before, &g->suspects_below);
    const struct group_entry *e = NULL;
    while ((e = ordered_at(&g->waiting, pos)) != NULL && groups_is_suspect(e)) {
        g->suspects_below = e->row.key;
        pos = ordered_next(&g->waiting, pos);
    }
    return pos;
}
