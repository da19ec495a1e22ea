#include "broker/state/backlog/backlog_side.h"

#include "base/saturating.h"
#include "broker/mqtt/levels.h"
#include "broker/state/backlog/backlog_refill.h"
#include "broker/state/backlog/set_aside.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/admission.h"
#include "broker/state/model/moves.h"
#include "broker/state/model/side_lanes.h"

/* The time after a look that found nothing to shelve. */
#define RESCAN_MS 250u
/* The first read of a retry lane is this short, because few jobs may be due. */
#define PROBE_RECORDS 16u
#define PROBE_BYTES   (64u << 10)
/* A key lane returns this many jobs more for each one in its `streak`. So a key
 * that fails again has read little. */
#define STREAK_FACTOR 3U
/* A key lane that waits is looked at this often, in case no event wakes it. */
#define SWEEP_MS 60000U
/* About what a read counts for a record beside its message. */
#define RECORD_OVERHEAD 128U

struct head_size backlog_side_share(const struct machine *m,
                                    const struct group *g, unsigned lanes)
{
    struct head_size size = backlog_group_base_size(m, g);
    if (g->policy.sink && lanes < SIDE_RETRY_LANES_MAX) {
        lanes = SIDE_RETRY_LANES_MAX;
    }
    uint64_t parts = UINT64_C(2) * lanes;
    return (struct head_size){(size.count + parts - 1) / parts,
                              (size.bytes + parts - 1) / parts};
}

/* ---- finding a group whose jobs should move */

static bool is_crowded(const struct machine *m, const struct group *g)
{
    return backlog_group_is_crowded(m, g) || moves_head_is_blocked(m, g);
}

static bool take_turn(struct machine *m, const struct group *g, uint64_t now_ms)
{
    if (now_ms < g->side_scan_ms) {
        return false;
    }
    m->crowded_group = m->crowded_group != 0 ? m->crowded_group : g->row.key;
    return m->crowded_group != g->row.key;
}

void backlog_side_notice_reader(struct machine *m, const struct group *g,
                                uint64_t now_ms)
{
    if (!g->policy.sink && is_crowded(m, g)) {
        (void)take_turn(m, g, now_ms);
    }
}

bool backlog_side_notice(struct machine *m, struct lane *lane, uint64_t now_ms)
{
    struct group *g = groups_get(m->groups, lane->owner);
    /* Key lanes can be many, so the first of each queue speaks for them. */
    const struct lane_side *side = lane->side;
    if (side != NULL && side->has_key &&
        (side->queue == NULL || lane_queue_next(side->queue, NULL) != lane)) {
        return false;
    }
    if (!is_crowded(m, g)) {
        return false;
    }
    lane_trim_at(lane, now_ms + RESCAN_MS); /* the look may come to nothing */
    return take_turn(m, g, now_ms);
}

bool backlog_side_propose(struct machine *m, uint64_t now_ms, struct buf *out)
{
    struct group *g = groups_get(m->groups, m->crowded_group);
    m->crowded_group = 0;
    if (g == NULL || !is_crowded(m, g)) {
        return false;
    }
    bool found =
        admission_may_shelve(m, g) && set_aside_propose(m, g, now_ms, out);
    if (!found) {
        g->side_scan_ms = now_ms + RESCAN_MS;
    }
    return found;
}

/* ---- planning REFILL */

/* The last job that this lane has left in the head, if the lane waits for it.
 */
static struct group_entry *job_ahead(const struct machine *m,
                                     const struct lane *lane, uint64_t now_ms)
{
    struct group_entry *e = groups_entry(m->groups, lane->side->after_id);
    if (e == NULL || e->member != NULL) {
        return NULL;
    }
    if (e->key != NULL) {
        /* A retry lane must not wait for one blocked key. */
        bool passes =
            !lane->side->has_key && backlog_group_is_starved(m, e->group);
        return passes ? NULL : e;
    }
    bool waits = !e->deferred || e->assigned_ms <= now_ms + SIDE_LOOKAHEAD_MS;
    return waits && !groups_is_unwanted(e) ? e : NULL;
}

/* One round drops from the oldest lane, and from the next ones if that has too
 * few jobs. */
static bool plan_overflow(const struct group *g, const struct lane *lane,
                          struct lane_range *range)
{
    struct lane_sides *sides = g->sides;
    uint64_t round = lanes_round(lane->lanes);
    struct group_excess excess = {0};
    if (g->policy.overflow != SHARE_DROP_OLDEST) {
        return false;
    }
    if (group_oldest_side(g) == lane) {
        excess = group_excess(g);
    } else if (sides->overflow.round == round &&
               sides->overflow.next_lane == lane->row.key) {
        excess =
            (struct group_excess){sides->overflow.count, sides->overflow.bytes};
    }
    if (excess.count + excess.bytes == 0) {
        return false;
    }
    range->purpose = REFILL_OVERFLOW;
    if (excess.count > 0) {
        range->span = (uint32_t)min_u64(range->span, excess.count);
    } else {
        range->max_bytes = min_u64(range->max_bytes, excess.bytes);
    }
    struct lane *next = lane_sides_by_age(sides, lane);
    const struct group_entry *e = groups_oldest(g);
    if (next != NULL && (e == NULL || e->row.key > next->side->after_id)) {
        sides->overflow.round = round;
        sides->overflow.next_lane = next->row.key;
        sides->overflow.count =
            excess.count - min_u64(excess.count, lane->count);
        sides->overflow.bytes =
            excess.bytes - min_u64(excess.bytes, lane->bytes);
        lane_wake(next);
    }
    return true;
}

/* How many jobs the lane may add to what its queue has in the head. All queues
 * together get half a head, but each gets at least one job. */
static uint64_t jobs_to_return(const struct machine *m, const struct group *g,
                               const struct lane *lane)
{
    const struct lane_queue *q = lane->side->queue;
    struct head_size size = backlog_group_base_size(m, g);
    uint64_t parts = q == &g->refills || g->online == 0 ? 2 : 2 * g->online;
    uint64_t job_bytes = lane->bytes / lane->count + 1;
    uint64_t jobs = q->jobs + q->planned_jobs;
    uint64_t bytes = q->bytes + q->planned_bytes;
    size.count /= parts;
    size.bytes /= parts;
    if (jobs >= size.count || bytes >= size.bytes) {
        return jobs == 0;
    }
    uint64_t room =
        min_u64(size.count - jobs - 1, (size.bytes - bytes) / job_bytes);
    uint64_t share =
        min_u64(size.count, size.bytes / job_bytes) / (q->keys + q->length + 1);
    return 1 +
           min_u64(min_u64(room, share), lane->side->streak * STREAK_FACTOR);
}

/* The lanes of a queue take turns. Each that is read wakes the next. */
static bool plan_turn(const struct machine *m, const struct group *g,
                      struct lane *lane, struct lane_range *range)
{
    struct lane_queue *q = lane->side->queue;
    if (q->round != lanes_round(m->lanes)) {
        q->round = lanes_round(m->lanes);
        q->planned_jobs = 0;
        q->planned_bytes = 0;
        q->last_planned = NULL;
    }
    uint64_t jobs = lane_queue_next(q, q->last_planned) == lane
                        ? jobs_to_return(m, g, lane)
                        : 0;
    if (jobs == 0) {
        return false;
    }
    bool fits = lane->count < jobs && lane->side->backoffs == 0;
    jobs = min_u64(jobs, lane->count);
    range->span = (uint32_t)min_u64(range->span, jobs);
    range->max_bytes = jobs * (lane->bytes / lane->count + RECORD_OVERHEAD);
    range->purpose = fits ? REFILL_CATCH_UP : REFILL_HEAD;
    q->planned_jobs += jobs;
    q->planned_bytes += jobs * (lane->bytes / lane->count);
    q->last_planned = lane;
    struct lane *next = lane_queue_next(q, lane);
    if (next != NULL) {
        lane_wake(next);
    }
    return true;
}

/* A key lane waits for one cause at a time, and the end of that cause wakes it:
 * a job in the head, a back-off, its key's limit, or its turn in a queue. */
static bool plan_key_lane(const struct machine *m, struct group *g,
                          struct lane *lane, uint64_t now_ms,
                          struct lane_range *range)
{
    struct group_entry *ahead = job_ahead(m, lane, now_ms);
    struct lane_queue *queue = NULL;
    lane_trim_at(lane, now_ms + SWEEP_MS);
    if (ahead != NULL) {
        ahead->awaited = true;
    } else if (!side_lane_is_due(lane, lane->side->front_due_ms, now_ms)) {
        lane_trim_at(lane, lane->side->front_due_ms);
    } else {
        queue = groups_refill_queue(g, lane);
    }
    lane_queue_set(lane, queue);
    if (queue == NULL) {
        return false;
    }
    if (!backlog_group_is_overfull(m, g)) {
        return plan_turn(m, g, lane, range);
    }
    if (lane_queue_next(queue, NULL) == lane) {
        lane_trim_at(lane, now_ms + SIDE_LOOKAHEAD_MS);
    }
    return false;
}

bool backlog_side_plan(const struct machine *m, struct lane *lane,
                       uint64_t now_ms, struct lane_range *range)
{
    struct group *g = groups_get(m->groups, lane->owner);
    const struct lane_side *side = lane->side;
    if (plan_overflow(g, lane, range)) {
        return true;
    }
    if (side->has_key) {
        return plan_key_lane(m, g, lane, now_ms, range);
    }
    if (!side_lane_is_due(lane, side->front_due_ms, now_ms)) {
        lane_trim_at(lane, side->front_due_ms);
        return false;
    }
    if (job_ahead(m, lane, now_ms) != NULL || backlog_group_is_overfull(m, g)) {
        return false;
    }
    struct head_size room = backlog_side_share(m, g, side_lane_count(g, false));
    if (!side->draining) {
        room.count = min_u64(room.count, PROBE_RECORDS);
        room.bytes = min_u64(room.bytes, PROBE_BYTES);
    }
    range->span = (uint32_t)min_u64(range->span, room.count);
    range->max_bytes = room.bytes;
    range->purpose = REFILL_HEAD;
    return true;
}
