/* JOBS: an operator retries or deletes waiting jobs. A job that is not in
 * memory becomes a request on the group's lanes, which the leader searches. */
#include "broker/mqtt/identity.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/side_lanes.h"

#include <assert.h>

static bool may_hold(const struct lane *lane, bool retry)
{
    return !retry || (lane->kind == LANE_SIDE &&
                      (!lane->side->has_key || lane->side->backoffs > 0));
}

/* Retrying a job from the middle of a key lane would break its key's order. */
static uint32_t span_to_search(const struct lane *lane, bool retry)
{
    return retry && lane->side->has_key ? 1 : lane_span(lane);
}

static void request_search(struct machine *m, const struct group *g,
                           const struct command_jobs *c,
                           struct machine_result *result)
{
    bool retry = c->action == COMMAND_JOBS_RETRY;
    struct lane *lane = NULL;
    result->reason = COMMAND_JOBS_NOT_FOUND;
    while ((lane = group_next_lane(g, lane)) != NULL) {
        if (may_hold(lane, retry) && lane->request_count >= LANE_SEARCHES_MAX) {
            result->reason = COMMAND_JOBS_BUSY;
            return;
        }
    }
    while ((lane = group_next_lane(g, lane)) != NULL) {
        if (!may_hold(lane, retry)) {
            continue;
        }
        if (result->ticket == 0) {
            result->ticket = ticket_issue(m);
            result->reason = REASON_SUCCESS;
        }
        const struct lane_request request = {.from = lane->front,
                                             .span =
                                                 span_to_search(lane, retry),
                                             .replay = retry,
                                             .id = c->id,
                                             .ticket = result->ticket};
        bool added = lane_request_add(lane, &request);
        assert(added);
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
