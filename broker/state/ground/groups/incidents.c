#include "broker/state/ground/groups/incidents.h"

#include "broker/state/ground/groups/internal.h"

static struct group_incident *slot_of(struct group_incident *slots,
                                      const struct group *g)
{
    struct group_incident *oldest = slots;
    for (size_t i = 0; i < GROUP_INCIDENTS_MAX; i++) {
        if (slots[i].count > 0 && slots[i].group == g->row.key) {
            return &slots[i];
        }
        oldest = slots[i].last_ms < oldest->last_ms ? &slots[i] : oldest;
    }
    groups_incident_close(oldest);
    oldest->group = g->row.key;
    groups_full(&oldest->subscription, g);
    return oldest;
}

void groups_incident_note(const struct group *g, enum group_incident_kind kind)
{
    struct group_incident *incident = slot_of(g->groups->incidents[kind], g);
    incident->count++;
    incident->last_ms = g->groups->now_ms;
}

struct group_incident *groups_incidents(struct groups *gs,
                                        enum group_incident_kind kind)
{
    return gs->incidents[kind];
}

void groups_incident_close(struct group_incident *incident)
{
    buf_close(&incident->subscription);
    *incident = (struct group_incident){0};
}

void groups_incidents_close(struct groups *gs)
{
    for (size_t kind = 0; kind < GROUP_INCIDENT_KINDS; kind++) {
        for (size_t i = 0; i < GROUP_INCIDENTS_MAX; i++) {
            groups_incident_close(&gs->incidents[kind][i]);
        }
    }
}
