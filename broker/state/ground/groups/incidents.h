/* Recent events of groups that an operator should know, for the alarms. They
 * outlive their group. They are not replicated, so apply must not read them.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_INCIDENTS_H
#define BROKER_STATE_GROUND_GROUPS_INCIDENTS_H

#include "base/event_table.h"
#include "broker/state/ground/groups/groups.h"

/* Groups for each kind. A further one replaces the least recent. */
#define GROUP_INCIDENTS_MAX 8U

enum group_incident_kind {
    GROUP_INCIDENT_REFUSED, /* a publisher, at a bound of the backlog */
    GROUP_INCIDENT_MISSED,  /* a message, likewise; its alarm prevails */
    GROUP_INCIDENT_EVICTED, /* it ended early: see linger.h */
    GROUP_INCIDENT_SHED,    /* it stopped storing: see linger.h */
    GROUP_INCIDENT_QOS0,    /* a job was sent to a member at QoS 0 */
    GROUP_INCIDENT_KINDS
};

void groups_incident_note(const struct group *g, enum group_incident_kind kind);
/* Their subjects are subscriptions, and their times are cluster time. */
struct event_table *groups_incidents(struct groups *gs,
                                     enum group_incident_kind kind);
void groups_incidents_close(struct groups *gs);

#endif
