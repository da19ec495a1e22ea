#include "broker/state/model/moves.h"

#include "base/saturating.h"
#include "broker/state/ground/groups/wait_reason.h"
#include "broker/state/ground/store/lane_read.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/side_lanes.h"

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

/* A message in memory is a further copy while another receiver shares it, and
 * may be copied once more, as a dead letter. So receivers hold less once only
 * that room is left, but a few blocked jobs hold up no others. */
static bool is_enough(const struct machine *m, uint64_t count, uint64_t bytes)
{
    return m->moves.failures_wait && count >= HEAD_JOBS_MIN &&
           bytes >= m->moves.head_bytes;
}

static bool has_idle_member(const struct group *g)
{
    const struct group_member *member = NULL;
    for (struct ordered_pos at = ordered_first();
         (member = ordered_at(&g->ready, at)) != NULL;
         at = ordered_next(&g->ready, at)) {
        if (member->assigned == 0) {
            return true;
        }
    }
    return false;
}

/* Jobs in flight count too, unless their consumer would stop an idle one. */
static bool has_enough_jobs(const struct machine *m, const struct group *g)
{
    return is_enough(m, group_head_count(g), g->waiting_bytes) ||
           (is_enough(m, g->entry_count,
                      g->waiting_bytes + g->assigned_bytes) &&
            !has_idle_member(g));
}

bool moves_head_is_blocked(const struct machine *m, const struct group *g)
{
    return (!g->policy.ordered &&
            is_enough(m, g->deferred.count, g->deferred_bytes)) ||
           (g->keys != NULL &&
            is_enough(m, group_head_count(g), g->waiting_bytes) &&
            backlog_group_has_more(g) && backlog_group_is_starved(m, g));
}

uint64_t moves_head_bytes(const struct machine *m)
{
    return m->moves.failures_wait ? m->moves.head_bytes : UINT64_MAX;
}

/* Deleting or replaying its dead letters releases a failing queue. */
static bool is_held(const struct machine *m, const struct group *g)
{
    return m->moves.deliveries_wait ||
           (m->moves.failures_wait && only_buries(g)) ||
           (group_awaits_disk(g) && group_letters(m->lanes, g) != NULL);
}

static bool has_shared_records(const struct lane *lane)
{
    const struct lane_meter *meter = &lane->meter;
    return meter->current.shared_bytes + meter->earlier.shared_bytes > 0;
}

/* Jobs whose key has a lane go straight there, so no head paces them. Each is a
 * further copy while a stream or another receiver has its message. */
static bool copies_to_key_lanes(const struct group *g)
{
    return side_lane_count(g, true) > 0 &&
           (g->stream.reads ||
            (g->lane != NULL && has_shared_records(g->lane)));
}

bool moves_group_waits(const struct machine *m, const struct group *g)
{
    return is_held(m, g) || has_enough_jobs(m, g) ||
           (m->moves.asides_wait && copies_to_key_lanes(g));
}

/* A replay fills the head too, so it keeps pace with the consumers. */
static bool replay_waits(const struct machine *m, const struct lane *list)
{
    const struct group *g = groups_named(m->groups, buf_bytes(&list->name));
    return m->moves.replays_wait || m->moves.deliveries_wait ||
           (g != NULL && group_is_consumed(g) && has_enough_jobs(m, g));
}

bool moves_wait(const struct machine *m, const struct lane *lane)
{
    if (lane->kind == LANE_NAMED) {
        return lane->request_count > 0 && lane->requests[0].replay &&
               replay_waits(m, lane);
    }
    if (lane->kind == LANE_SESSION) {
        const struct queue *q = &session_by_id(m, lane->owner)->durable->queue;
        return m->moves.deliveries_wait ||
               (lane == q->lane &&
                is_enough(m, q->waiting + q->inflight - q->outside,
                          q->waiting_bytes + q->inflight_bytes));
    }
    if (!lane_is_of_group(lane)) {
        return false;
    }
    const struct group *g = groups_get(m->groups, lane->owner);
    if (lane->kind == LANE_GROUP) {
        return moves_group_waits(m, g);
    }
    /* The jobs in the head may wait for those in a key's lane. */
    return is_held(m, g) || (!lane->side->has_key && has_enough_jobs(m, g));
}
