/* Adds a message to a group's backlog, where admission.h places it. */
#include "base/counter.h"
#include "broker/state/ground/groups/handover.h"
#include "broker/state/ground/groups/incidents.h"
#include "broker/state/ground/groups/linger.h"
#include "broker/state/model/admission.h"
#include "broker/state/model/history.h"
#include "broker/state/model/job_ends.h"
#include "broker/state/model/latest_only.h"
#include "broker/state/model/side_lanes.h"

static void count_drop(struct machine *m, struct group *g,
                       const struct body *body, int counter)
{
    g->counts.dropped[GROUP_DROP_FULL]++;
    machine_group_dropped(m, g, counter, 1);
    history_note_drop(m, g, body, GROUP_DROP_FULL);
    job_ends_note_failure(m, g, body->message, group_drop_name(GROUP_DROP_FULL),
                          (struct bytes){0});
    handover_note_missed(g);
}

enum backlog_outcome backlog_place_job(struct machine *m, struct group *g,
                                       struct body *body,
                                       const struct group_origin *origin,
                                       enum backlog_admission admission)
{
    const struct message *msg = body->message;
    /* The main lane may hold older jobs of a hot key, so it comes first. */
    struct lane *key_lane =
        g->lane == NULL ? side_lane_of_message(g, msg, origin) : NULL;
    uint64_t id = machine_new_id(m);
    const struct placement place = admission_place_group(
        m, g, msg, admission, g->lane != NULL || key_lane != NULL);
    if (place.to == BACKLOG_DROP) {
        groups_incident_note(g, GROUP_INCIDENT_MISSED);
        count_drop(m, g, body, COUNTER_DELIVERY_DROPPED_BACKLOG_FULL);
        return BACKLOG_MISSED;
    }
    if (place.to == BACKLOG_TO_HEAD && place.passes_limits) {
        groups_add(m->groups, g, id, body, origin);
        groups_settle(m->groups, g);
        return BACKLOG_QUEUED;
    }
    if (place.to == BACKLOG_TO_HEAD) {
        return groups_enqueue(m->groups, g, id, body, origin) == 0
                   ? BACKLOG_QUEUED
                   : BACKLOG_REJECTED;
    }
    if (!place.passes_limits && groups_drops_newest(g, msg)) {
        count_drop(m, g, body, COUNTER_DELIVERY_DROPPED_QUEUE_FULL);
        return g->policy.overflow == SHARE_REJECT ? BACKLOG_REJECTED
                                                  : BACKLOG_QUEUED;
    }
    if (key_lane != NULL) {
        side_lane_append(m, key_lane, body,
                         &(struct lane_job){.origin = *origin, .id = id});
    } else {
        const struct lane_record record = backlog_group_record(m, body, origin);
        backlog_append(m, backlog_group_lane(m, g), &record);
    }
    groups_settle(m->groups, g);
    return BACKLOG_QUEUED;
}

enum backlog_outcome backlog_enqueue_group(struct machine *m, struct group *g,
                                           struct body *body,
                                           const struct group_origin *origin,
                                           enum backlog_admission admission)
{
    groups_linger_note_job(g);
    struct group_origin marked;
    if (latest_only_applies(g)) {
        marked = *origin;
        origin = &marked;
        if (!latest_only_admit(m, g, body, &marked)) {
            g->counts.received++;
            return BACKLOG_QUEUED;
        }
    }
    enum backlog_outcome outcome =
        backlog_place_job(m, g, body, origin, admission);
    g->counts.received += outcome == BACKLOG_QUEUED;
    /* A hint for the leader, so that the jobs need not pass the main lane. */
    if (group_is_fair(g) && g->lane == NULL && m->crowded_group == 0 &&
        m->at.stamp_ms >= g->side_scan_ms && backlog_group_is_crowded(m, g)) {
        m->crowded_group = g->row.key;
    }
    return outcome;
}
