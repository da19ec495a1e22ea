/* JOBS: an operator retries or deletes waiting jobs. A job that is not in
 * memory becomes a request on the group's lanes, which the leader searches. */
#include "broker/mqtt/identity.h"
#include "broker/mqtt/levels.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/ground/store/lane_sweeps.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/side_lanes.h"

/* REASON_SUCCESS, or why the group's lanes cannot be searched. */
static uint8_t check_search(const struct machine *m, const struct group *g,
                            bool retry)
{
    size_t sweeps = 0;
    const struct lane_sweep *s = NULL;
    while ((s = lane_sweeps_next_search(m->lanes, g->row.key, s)) != NULL) {
        sweeps++;
    }
    bool many = lane_sides_need_sweep(g->sides);
    uint8_t reason = many ? (uint8_t)REASON_SUCCESS : COMMAND_JOBS_NOT_FOUND;
    for (const struct lane *lane = many ? g->lane : group_next_lane(g, NULL);
         lane != NULL; lane = group_next_lane(g, lane)) {
        if (!lane_is_searchable(lane, retry)) {
            continue;
        }
        if (lane->request_count >= LANE_SEARCHES_MAX) {
            return COMMAND_JOBS_BUSY;
        }
        reason = REASON_SUCCESS;
    }
    return sweeps >= LANE_SEARCHES_MAX ? COMMAND_JOBS_BUSY : reason;
}

static void request_search(struct machine *m, const struct group *g,
                           const struct command_jobs *c,
                           struct machine_result *result)
{
    bool retry = c->action == COMMAND_JOBS_RETRY;
    result->reason = check_search(m, g, retry);
    if (result->reason == REASON_SUCCESS) {
        result->ticket = ticket_issue(m);
        const struct lane_request search = {
            .replay = retry, .id = c->id, .ticket = result->ticket};
        lane_sides_search(g->sides, g->lane, &search);
    }
}

static void change_job(struct machine *m, struct group *g,
                       const struct command_jobs *c,
                       struct machine_result *result)
{
    struct group_entry *e = groups_find_job(m->groups, g, c->id);
    bool is_firing =
        c->id >= IDENTITY_DERIVED_BITS && machine_level(m) >= IDENTITY_LEVEL;
    if (c->id == 0 || (c->id > m->last_id && !is_firing)) {
        result->reason = COMMAND_JOBS_NOT_FOUND;
    } else if (e == NULL) {
        request_search(m, g, c, result);
    } else if (e->member != NULL) {
        result->reason = COMMAND_JOBS_HELD;
    } else if (c->action == COMMAND_JOBS_DELETE) {
        groups_delete(m->groups, e);
        result->id = 1;
    } else if (groups_is_in_backoff(e)) {
        groups_retry(m->groups, e);
        result->id = 1;
    } else {
        result->reason = COMMAND_JOBS_NO_BACKOFF;
    }
}

void machine_do_jobs(struct machine *m, const struct command_jobs *c,
                     struct machine_result *result)
{
    struct group *g = groups_named(m->groups, c->group);
    if (g == NULL) {
        result->ignored = true;
        return;
    }
    if (c->action == COMMAND_JOBS_RETRY_ALL) {
        result->id = groups_retry_all(m->groups, g, MACHINE_SLICE_MAX) +
                     side_lanes_release(g);
    } else {
        change_job(m, g, c, result);
    }
    groups_settle(m->groups, g);
}
