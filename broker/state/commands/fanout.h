/* What the leader needs of fan-outs (ground/fanouts.h).
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_COMMANDS_FANOUT_H
#define BROKER_STATE_COMMANDS_FANOUT_H

#include "broker/state/model/events.h"

/* Appends a FANOUT if work waits and the backlogs have room on disk. */
bool machine_propose_fanout(struct machine *m, struct buf *out);

#endif
