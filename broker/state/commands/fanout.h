/* What the leader needs of fan-outs (ground/fanouts.h).
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_COMMANDS_FANOUT_H
#define BROKER_STATE_COMMANDS_FANOUT_H

#include "broker/state/model/events.h"

/* Appends a FANOUT if work waits and the backlogs have room on disk. */
bool machine_propose_fanout(struct machine *m, struct buf *out);

/* The leader holds back the commands that publish stored messages while the
 * fan-outs of such messages take too much memory. Delayed messages and
 * replayed dead letters stop first, so that they cannot stop wills. */
bool fanouts_hold_delayed(const struct machine *m);
bool fanouts_hold_wills(const struct machine *m);

#endif
