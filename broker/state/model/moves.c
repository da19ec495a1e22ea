#include "broker/state/model/moves.h"

#include "base/saturating.h"
#include "broker/state/ground/groups/wait_reason.h"
#include "broker/state/ground/store/lane_read.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/machine_internal.h"

#define HEAD_JOBS_MIN 8U

void moves_limit(struct machine *m, struct moves limits)
{
    m->moves = limits;
    groups_set_disks_full(m->groups, limits.failures_wait);
}

uint64_t moves_round_bytes(const struct machine *m)
{
    uint64_t bytes = m->moves.round_bytes;
    return bytes != 0 ? min_u64(bytes, LANE_READ_BYTES) : LANE_READ_BYTES;
}

uint64_t moves_aside_bytes(const struct machine *m)
{
    if (m->moves.asides_wait) {
        return 0;
    }
    return m->moves.round_bytes != 0 ? m->moves.round_bytes : UINT64_MAX;
}

static bool only_buries(const struct group *g)
{
    return !group_is_consumed(g) && g->policy.max_age_s != 0 &&
           g->policy.on_max_age == SHARE_ON_MAX_AGE_DEAD_LETTER;
}

/* Each job in a head may be copied once more, as a dead letter. So heads shrink
 * once no job can leave them, but a few blocked jobs hold up no others. */
static bool has_enough_jobs(const struct machine *m, const struct group *g)
{
    const struct head_size head = backlog_group_head(m, g);
    return m->moves.asides_wait && head.count >= HEAD_JOBS_MIN &&
           head.bytes >= m->moves.head_bytes;
}

bool moves_wait(const struct machine *m, const struct lane *lane)
{
    if (lane->kind == LANE_NAMED) {
        return (m->moves.replays_wait || m->moves.deliveries_wait) &&
               lane->request_count > 0 && lane->requests[0].replay;
    }
    if (!lane_is_of_group(lane)) {
        return lane->kind == LANE_SESSION && m->moves.deliveries_wait;
    }
    const struct group *g = groups_get(m->groups, lane->owner);
    /* Deleting or replaying its dead letters releases a failing queue. */
    return m->moves.deliveries_wait ||
           (lane->kind == LANE_GROUP && has_enough_jobs(m, g)) ||
           (m->moves.failures_wait && only_buries(g)) ||
           (group_awaits_disk(g) && group_letters(m->lanes, g) != NULL);
}
