/* A stored record that its owner cannot use, because of a bug. Private to this
 * folder. */
#ifndef BROKER_STATE_BACKLOG_UNUSABLE_H
#define BROKER_STATE_BACKLOG_UNUSABLE_H

#include "broker/state/model/machine_internal.h"

/* Reports a record of a session's or a group's lane, and keeps its message as a
 * dead letter. The caller removes the record. Needs REFILL_ISOLATION_LEVEL. */
void unusable_set_aside(struct machine *m, const struct lane *lane,
                        const struct lane_record *record);

#endif
