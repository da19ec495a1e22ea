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
}

uint64_t moves_round_bytes(const struct machine *m)
{
    return min_u64(m->move_allowance, LANE_READ_BYTES);
}

void moves_hold_letters(struct machine *m, bool held)
{
    m->letters_are_held = held;
}

static bool is_moving(const struct machine *m, const struct lane *lane)
{
    if (lane_is_of_group(lane)) {
        const struct group *g = groups_get(m->groups, lane->owner);
        return g->is_burying || g->sides != NULL;
    }
    return lane->kind == LANE_NAMED && lane->request_count > 0 &&
           lane->requests[0].replay;
}

/* Side lanes are not held, so that a retry can show that the consumers work
 * again. */
bool moves_wait(const struct machine *m, const struct lane *lane)
{
    if (m->letters_are_held && lane->kind == LANE_GROUP &&
        groups_get(m->groups, lane->owner)->is_burying) {
        return true;
    }
    return m->moved_bytes >= m->move_allowance && is_moving(m, lane);
}

void moves_charge(struct machine *m, const struct lane *lane, uint64_t bytes)
{
    if (is_moving(m, lane)) {
        m->moved_bytes += bytes + LANE_RECORD_BYTES;
    }
}
