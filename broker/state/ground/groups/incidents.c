#include "broker/state/ground/groups/incidents.h"

#include "broker/state/ground/groups/internal.h"

void groups_incident_note(const struct group *g, enum group_incident_kind kind)
{
    struct groups *gs = g->groups;
    buf_clear(&gs->incident_name);
    groups_full(&gs->incident_name, g);
    (void)event_table_note(&gs->incidents[kind], GROUP_INCIDENTS_MAX, 0,
                           buf_bytes(&gs->incident_name), 1, gs->now_ms);
}

struct event_table *groups_incidents(struct groups *gs,
                                     enum group_incident_kind kind)
{
    return &gs->incidents[kind];
}

void groups_incidents_close(struct groups *gs)
{
    for (size_t kind = 0; kind < GROUP_INCIDENT_KINDS; kind++) {
        event_table_close(&gs->incidents[kind]);
    }
    buf_close(&gs->incident_name);
}
