/* A payment that is refused for lack of room postpones its own time-out, so
 * that an order is not closed while its shop keeps retrying. Only a client that
 * could cancel the time-out can postpone it. A message that repeats is never
 * postponed. Times are cluster time. Needs DISK_SHARES_LEVEL, and does nothing
 * below it. Owner: the machine's thread. */
#ifndef BROKER_STATE_COMMANDS_PAYMENT_GRACE_H
#define BROKER_STATE_COMMANDS_PAYMENT_GRACE_H

#include "broker/state/ground/command.h"
#include "broker/state/ground/delayed.h"

#define PAYMENT_GRACE_MS 60000U

struct machine;

/* For apply: this delayed message fires PAYMENT_GRACE_MS from now, or later. */
void payment_grace_grant(struct machine *m, uint64_t id);

/* For a payment that a node does not propose. If its time-out is due too soon,
 * returns true, and the MOVE to propose. */
bool payment_grace_plan(const struct machine *m, const struct delayed_view *v,
                        uint64_t now_ms, struct command *out);
/* Is it such a MOVE, rather than an operator's? */
bool payment_grace_is_requested(const struct machine *m,
                                const struct command_move *c);

#endif
