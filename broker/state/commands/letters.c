/* LETTERS: records a request to replay or delete dead letters. */
#include "base/planted.h"
#include "broker/mqtt/levels.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/routing/letters_private.h"

static void request_ids(struct lane *lane, const struct command_letters *c,
                        struct machine_result *result)
{
    if (c->ids.len / sizeof(uint64_t) >
        LANE_REQUESTS_MAX - lane->request_count) {
        result->reason = REASON_QUOTA_EXCEEDED;
        return;
    }
    struct reader r = reader_of(c->ids);
    while (reader_left(&r) >= sizeof(uint64_t)) {
        uint64_t id = reader_u64(&r);
        const struct lane_request request = {.from = (uint32_t)id,
                                             .span = 1,
                                             .replay = c->replay,
                                             .ticket = result->ticket};
        if (id >> 32 == lane->row.key &&
            request.from - lane->front < lane_span(lane)) {
            result->id += lane_request_add(lane, &request);
        }
    }
}

void machine_do_letters(struct machine *m, const struct command_letters *c,
                        struct machine_result *result)
{
    struct lane *lane = lanes_find(m->lanes, c->name);
    if (lane == NULL) {
        result->ignored = true;
        return;
    }
    if (PLANTED(replay_skips_readers) && c->replay) {
        const struct group *g = groups_named(m->groups, c->name);
        if (g != NULL && g->stream.reads) {
            return;
        }
    }
    if (c->replay && !letters_can_replay(m, c->name)) {
        result->reason = REASON_NO_MATCHING_SUBSCRIBERS;
        return;
    }
    if (c->replay && machine_level(m) >= LETTER_FLOW_LEVEL) {
        result->ticket = ticket_issue(m);
    }
    if (!c->all) {
        request_ids(lane, c, result);
        return;
    }
    const struct lane_request all = {.from = lane->front,
                                     .span = lane_span(lane),
                                     .replay = true,
                                     .ticket = result->ticket};
    if (c->replay && !lane_request_add(lane, &all)) {
        result->reason = REASON_QUOTA_EXCEEDED;
        return;
    }
    result->id = lane->count;
    if (!c->replay) {
        lane_orphan(lane);
    }
}
