/* SHELVE_BLOCKED, which only level 3 has. Apply chooses the jobs here, so no
 * number may change. SET_ASIDE replaces it. */
#include "broker/mqtt/levels.h"
#include "broker/state/backlog/backlog_refill.h"
#include "broker/state/backlog/backlog_side.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/side_lanes.h"

/* A retry that is due this soon stays in the head. */
#define SHELVE_MARGIN_MS (UINT64_C(2) * SIDE_LOOKAHEAD_MS)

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
    struct head_size keep = backlog_side_share(m, g, lanes);
    uint64_t bytes = load->bytes - message_size(e->body->message);
    return load->count > keep.count || bytes >= keep.bytes ? e : NULL;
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
    if (g == NULL || g->policy.sink || machine_level(m) >= GROUP_KEYS_LEVEL) {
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
            const struct key_move move = {
                .key = c->key,
                .previous = groups_key_previous(e)->row.key,
                .due_ms = e->deferred ? e->assigned_ms : 0};
            side_lane_shelve_key(m, e, &move);
        }
        result->id++;
    }
    group_wake_lanes(g);
}
