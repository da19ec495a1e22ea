/* DRAIN: drops the waiting messages of a group. */
#include "broker/state/commands/drain.h"

#include "base/counter.h"
#include "broker/mqtt/levels.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/ground/groups/handover.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/model/history.h"
#include "broker/state/model/latest_only.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/stream_readers.h"

/* Whole lanes go, because REFILL would otherwise feed the head meanwhile. Below
 * level 4, a group has fewer lanes than one command takes. */
static void drop_lanes(struct machine *m, struct group *g)
{
    struct lane *lanes[MACHINE_SLICE_MAX + 1];
    size_t count = 0;
    uint64_t jobs = 0;
    for (struct lane *l = NULL;
         count < MACHINE_SLICE_MAX && (l = group_next_lane(g, l)) != g->lane;) {
        lanes[count++] = l;
    }
    lanes[count] = g->lane;
    count += g->lane != NULL;
    for (size_t i = 0; i < count; i++) {
        jobs += lanes[i]->count;
    }
    history_note_summary(m, g, jobs, GROUP_DROP_DRAINED);
    g->counts.dropped[GROUP_DROP_DRAINED] += jobs;
    for (size_t i = 0; i < count; i++) {
        machine_group_dropped(m, g, COUNTER_DELIVERY_DROPPED_DRAINED,
                              lanes[i]->count);
        lane_orphan(lanes[i]);
    }
}

uint64_t machine_drain_group(struct machine *m, struct group *g, size_t max)
{
    if (g->stream.source != NULL) {
        uint64_t count = group_waiting(g) + group_unread(g);
        g->counts.dropped[GROUP_DROP_DRAINED] += count;
        machine_group_dropped(m, g, COUNTER_DELIVERY_DROPPED_DRAINED, count);
        history_note_summary(m, g, count, GROUP_DROP_DRAINED);
        stream_reader_seek(m, g, STREAM_LATEST);
    }
    handover_note_gap(g);
    drop_lanes(m, g);
    latest_only_purge(m, g);
    uint64_t waiting = group_waiting(g);
    return waiting - groups_drain(m->groups, g, max);
}

/* Drops jobs from the head only. It may free the group. */
static void drain_part(struct machine *m, struct group *g, size_t max,
                       const struct command_drain *c,
                       struct machine_result *result)
{
    result->id = group_depth(g);
    if (c->last_id != 0) {
        size_t dropped = groups_drain_until(m->groups, g, max, c->last_id);
        result->id -= dropped;
        result->reason = dropped < max ? COMMAND_DRAIN_DONE : 0;
    } else if (c->limit > group_head_count(g) || group_oldest_side(g) != NULL) {
        result->reason = COMMAND_DRAIN_ON_DISK;
    } else {
        result->id -= groups_drain(m->groups, g, max);
    }
    /* The head has room again for the jobs on disk. */
    g = groups_named(m->groups, c->group);
    if (g != NULL) {
        group_wake_lanes(g);
    }
}

void machine_do_drain(struct machine *m, const struct command_drain *c,
                      struct machine_result *result)
{
    struct group *g = groups_named(m->groups, c->group);
    if (g == NULL || (command_drain_is_bounded(c) &&
                      machine_level(m) < BOUNDED_DRAIN_LEVEL)) {
        result->ignored = true;
        return;
    }
    size_t max = c->max < MACHINE_SLICE_MAX ? c->max : MACHINE_SLICE_MAX;
    max = c->limit != 0 && c->limit < max ? (size_t)c->limit : max;
    if (c->last_id != 0 ||
        (c->limit != 0 && c->limit < group_depth(g) + g->newer_count)) {
        drain_part(m, g, max, c, result);
    } else {
        result->id = machine_drain_group(m, g, max);
    }
}
