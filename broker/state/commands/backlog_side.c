#include "broker/state/commands/backlog_side.h"

#include "broker/state/commands/backlog_refill.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/side_lanes.h"

/* A retry that is due this soon stays in the head. */
#define SHELVE_MARGIN_MS (UINT64_C(2) * SIDE_LOOKAHEAD_MS)
/* A key is hot if it has this part of the head's jobs or bytes. */
#define HOT_KEY_DIVISOR (UINT64_C(2) * SIDE_KEY_LANES_MAX)
/* The time after a look that found nothing to shelve. */
#define RESCAN_MS 250u
/* The first read of a retry lane is this short, because few jobs may be due. */
#define PROBE_RECORDS 16u
#define PROBE_BYTES   (64u << 10)

static uint64_t min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* What one of that many side lanes has in the head at a time. Together they
 * take half of what REFILL fills a head to. A sink's lanes start small, because
 * its messages stay in the head while further lanes open. */
static struct head_size share_of(const struct machine *m, const struct group *g,
                                 unsigned lanes)
{
    struct head_size size = backlog_group_base_size(m, g);
    if (g->policy.sink && lanes < SIDE_RETRY_LANES_MAX) {
        lanes = SIDE_RETRY_LANES_MAX;
    }
    uint64_t parts = UINT64_C(2) * lanes;
    return (struct head_size){(size.count + parts - 1) / parts,
                              (size.bytes + parts - 1) / parts};
}

/* ---- choosing the jobs */

/* The first job in a back-off that has a lane to go to, or NULL. */
static struct group_entry *next_retry(const struct group *g, uint64_t now_ms,
                                      struct lane **lane)
{
    struct ordered_pos pos =
        groups_deferred_after(g, now_ms + SHELVE_MARGIN_MS);
    struct group_entry *e = NULL;
    for (size_t passed = 0; passed < SIDE_RETRY_LANES_MAX &&
                            (e = ordered_at(&g->deferred, pos)) != NULL;
         passed++, pos = ordered_next(&g->deferred, pos)) {
        if (groups_is_in_backoff(e) &&
            side_lane_for_retry(g, e->assigned_ms, lane)) {
            return e;
        }
    }
    return NULL;
}

/* The newest waiting job of a key, if it may move to the key's lane. */
static struct group_entry *next_of_key(const struct machine *m,
                                       const struct group *g,
                                       const struct key_load *load)
{
    const struct lane *lane = side_lane_of_key(g, load->key);
    unsigned lanes = side_lane_count(g, true) + (lane == NULL);
    struct group_entry *e = load->last;
    if (load->count < 2 || lanes > SIDE_KEY_LANES_MAX ||
        (lane != NULL && lane_span(lane) == LANE_COUNT_MAX) ||
        (e->deferred && !groups_is_in_backoff(e))) {
        return NULL;
    }
    /* A newer job may be in flight, and would pass it on coming back. */
    if (load->inflight > 0 && (e->deliveries > 0 || e->seen != NULL)) {
        return NULL;
    }
    struct head_size keep = share_of(m, g, lanes);
    uint64_t bytes = load->bytes - message_size(e->body->message);
    return load->count > keep.count || bytes >= keep.bytes ? e : NULL;
}

/* The hot key with the most waiting bytes. False if there is none. */
static bool find_hot_key(const struct machine *m, const struct group *g,
                         uint64_t *key)
{
    uint64_t most = 0;
    size_t cursor = 0;
    struct key_load load;
    while (groups_key_load_next(g, &cursor, &load)) {
        bool hot = load.count * HOT_KEY_DIVISOR >= group_head_count(g) ||
                   load.bytes * HOT_KEY_DIVISOR >= g->waiting_bytes;
        if (hot && load.bytes > most && next_of_key(m, g, &load) != NULL) {
            most = load.bytes;
            *key = load.key;
        }
    }
    return most > 0;
}

/* ---- SHELVE_BLOCKED */

static struct group_entry *next_blocked(const struct machine *m,
                                        const struct group *g, uint64_t key,
                                        struct lane **lane)
{
    if (g->keys == NULL) {
        return next_retry(g, m->at.stamp_ms, lane);
    }
    const struct key_load load = groups_key_load(g, key);
    return next_of_key(m, g, &load);
}

void machine_do_shelve_blocked(struct machine *m,
                               const struct command_shelve_blocked *c,
                               struct machine_result *result)
{
    struct group *g = groups_named(m->groups, c->group);
    if (g == NULL || g->policy.sink) {
        result->ignored = true;
        return;
    }
    lanes_next_epoch(m->lanes);
    const struct lanes_totals *totals = lanes_totals(m->lanes);
    uint64_t disk_max = totals->disk_bytes + SHELVE_BYTES;
    struct lane *lane = NULL;
    struct group_entry *e = NULL;
    while (result->id < MACHINE_SLICE_MAX && totals->disk_bytes < disk_max &&
           (e = next_blocked(m, g, c->key, &lane)) != NULL) {
        if (g->keys == NULL) {
            side_lane_shelve_retry(m, e, lane);
        } else {
            side_lane_shelve_key(m, e, c->key);
        }
        result->id++;
    }
    group_wake_lanes(g);
}

/* ---- proposing it */

/* Do blocked jobs take more than half of the head? */
static bool is_crowded(const struct machine *m, const struct group *g)
{
    struct head_size size = backlog_group_lookahead_size(m, g);
    struct head_size blocked = {g->deferred.count, g->deferred_bytes};
    if (g->keys != NULL) {
        bool has_more = g->lane != NULL || group_unread(g) > 0;
        if (!has_more || !backlog_group_is_starved(m, g)) {
            return false;
        }
        blocked = (struct head_size){group_head_count(g), g->waiting_bytes};
    }
    return blocked.count > size.count / 2 || blocked.bytes > size.bytes / 2;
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
    if (machine_level(m) < 3 || !is_crowded(m, g)) {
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
    struct command c = {.type = COMMAND_SHELVE_BLOCKED};
    struct lane *lane = NULL;
    bool found = backlog_group_may_shelve(m, g) &&
                 (g->keys != NULL ? find_hot_key(m, g, &c.shelve_blocked.key)
                                  : next_retry(g, now_ms, &lane) != NULL);
    if (!found) {
        g->side_scan_ms = now_ms + RESCAN_MS;
        return false;
    }
    struct buf name = {0};
    groups_full(&name, g);
    c.shelve_blocked.group = buf_bytes(&name);
    command_encode(out, &c);
    buf_close(&name);
    return true;
}

/* ---- planning REFILL */

/* The last job that this lane has left in the head waits for a member. */
static bool has_jobs_in_head(const struct machine *m, const struct lane *lane,
                             uint64_t now_ms)
{
    const struct group_entry *e = groups_entry(m->groups, lane->side->after_id);
    if (e == NULL || e->member != NULL || groups_is_unwanted(e)) {
        return false;
    }
    /* A new back-off holds up only the jobs of its own key. */
    return !e->deferred || e->assigned_ms <= now_ms + SIDE_LOOKAHEAD_MS ||
           (lane->side->has_key && e->group->keys != NULL);
}

static bool plan_overflow(const struct group *g, const struct lane *lane,
                          struct lane_range *range)
{
    struct group_excess excess = group_excess(g);
    if (g->policy.overflow != SHARE_DROP_OLDEST ||
        excess.count + excess.bytes == 0 || group_oldest_side(g) != lane) {
        return false;
    }
    range->purpose = REFILL_OVERFLOW;
    if (excess.count > 0) {
        range->span = (uint32_t)min_u64(range->span, excess.count);
    } else {
        range->max_bytes = min_u64(range->max_bytes, excess.bytes);
    }
    return true;
}

bool backlog_side_plan(const struct machine *m, struct lane *lane,
                       uint64_t now_ms, struct lane_range *range)
{
    const struct group *g = groups_get(m->groups, lane->owner);
    const struct lane_side *side = lane->side;
    if (plan_overflow(g, lane, range)) {
        return true;
    }
    if (!side->has_key && !side_lane_is_due(lane, side->front_due_ms, now_ms)) {
        lane_trim_at(lane, side->front_due_ms);
        return false;
    }
    if (has_jobs_in_head(m, lane, now_ms) || backlog_group_is_overfull(m, g)) {
        return false;
    }
    struct head_size room = share_of(m, g, side_lane_count(g, side->has_key));
    if (!side->has_key && !side->draining) {
        room.count = min_u64(room.count, PROBE_RECORDS);
        room.bytes = min_u64(room.bytes, PROBE_BYTES);
    }
    bool fits = lane->count < room.count && lane->bytes < room.bytes;
    range->span = (uint32_t)min_u64(range->span, room.count);
    range->max_bytes = room.bytes;
    range->purpose = fits && side->has_key ? REFILL_CATCH_UP : REFILL_HEAD;
    return true;
}
