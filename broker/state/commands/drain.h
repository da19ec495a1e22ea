/* Private to broker/state/. Owner: the machine's thread. */
#ifndef BROKER_STATE_COMMANDS_DRAIN_H
#define BROKER_STATE_COMMANDS_DRAIN_H

#include "broker/state/model/machine_internal.h"

/* Drops the group's jobs on disk, and up to `max` of those that wait in memory.
 * Returns how many still wait. It may free a group that is not vacant. */
uint64_t machine_drain_group(struct machine *m, struct group *g, size_t max);

#endif
