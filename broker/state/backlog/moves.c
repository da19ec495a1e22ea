#include "broker/state/backlog/moves.h"

#include "base/saturating.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/ground/store/lane_read.h"
#include "broker/state/model/machine_internal.h"

#include <assert.h>

void moves_allow(struct machine *m, uint64_t bytes)
{
    assert(bytes > 0);
    m->move_allowance = bytes;
    m->moved_bytes = 0;
    m->earlier_side_bytes = lanes_totals(m->lanes)->side_bytes;
}

uint64_t moves_round_bytes(const struct machine *m)
{
    return min_u64(m->move_allowance, LANE_READ_BYTES);
}

void moves_hold_letters(struct machine *m, uint64_t bytes)
{
    m->letters_held_above = bytes;
}

static bool is_held(const struct machine *m, const struct group *g)
{
    if (m->letters_held_above == UINT64_MAX || !g->is_burying) {
        return false;
    }
    struct buf name = {0};
    groups_full(&name, g);
    const struct lane *letters = lanes_find(m->lanes, buf_bytes(&name));
    buf_close(&name);
    return letters != NULL && lane_disk_bytes(letters) > m->letters_held_above;
}

static bool is_replayed(const struct lane *lane)
{
    return lane->kind == LANE_NAMED && lane->request_count > 0 &&
           lane->requests[0].replay;
}

/* Most jobs of a group with side lanes may be consumed. So they count only when
 * they arrive in a side lane. */
static bool allowance_is_used(const struct machine *m)
{
    uint64_t side = lanes_totals(m->lanes)->side_bytes - m->earlier_side_bytes;
    return m->moved_bytes + side >= m->move_allowance;
}

bool moves_wait(const struct machine *m, const struct lane *lane)
{
    if (!lane_is_of_group(lane)) {
        return is_replayed(lane) && allowance_is_used(m);
    }
    const struct group *g = groups_get(m->groups, lane->owner);
    return is_held(m, g) ||
           ((g->is_burying || g->sides != NULL) && allowance_is_used(m));
}

void moves_charge(struct machine *m, const struct lane *lane, uint64_t bytes)
{
    if (lane_is_of_group(lane) ? groups_get(m->groups, lane->owner)->is_burying
                               : is_replayed(lane)) {
        m->moved_bytes += bytes + LANE_RECORD_BYTES;
    }
}
