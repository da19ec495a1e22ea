/* DRAIN: drops the waiting messages of a group. */
#include "base/counter.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/model/history.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/stream_readers.h"

void machine_do_drain(struct machine *m, const struct command_drain *c,
                      struct machine_result *result)
{
    struct group *g = groups_named(m->groups, c->group);
    if (g == NULL) {
        result->ignored = true;
        return;
    }
    if (g->stream.source != NULL) {
        uint64_t count = group_waiting(g) + group_unread(g);
        g->counts.dropped[GROUP_DROP_DRAINED] += count;
        machine_group_dropped(m, g, COUNTER_DELIVERY_DROPPED_DRAINED, count);
        history_note_summary(m, g, count, GROUP_DROP_DRAINED);
        stream_reader_seek(m, g, STREAM_LATEST);
    }
    history_note_summary(m, g, group_waiting(g) - group_head_count(g),
                         GROUP_DROP_DRAINED);
    struct lane *lane = NULL;
    while ((lane = group_next_lane(g, NULL)) != NULL) {
        /* All of it goes: REFILL would otherwise feed the head meanwhile. */
        g->counts.dropped[GROUP_DROP_DRAINED] += lane->count;
        machine_group_dropped(m, g, COUNTER_DELIVERY_DROPPED_DRAINED,
                              lane->count);
        lane_orphan(lane);
    }
    uint64_t waiting = group_waiting(g);
    size_t max = c->max < MACHINE_SLICE_MAX ? c->max : MACHINE_SLICE_MAX;
    result->id = waiting - groups_drain(m->groups, g, max);
}
