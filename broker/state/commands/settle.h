/* The sessions that a node left behind, in the order of SETTLE.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_COMMANDS_SETTLE_H
#define BROKER_STATE_COMMANDS_SETTLE_H

#include "broker/state/model/machine_internal.h"

/* The oldest attachment of a closed incarnation up to this one, or NULL; the
 * next one. */
struct session *machine_left_first(const struct machine_node *n,
                                   uint64_t incarnation);
struct session *machine_left_next(const struct machine_node *n,
                                  struct session *s, uint64_t incarnation);
/* What a session costs a slice: itself and what its memberships hold. */
size_t machine_settle_cost(const struct session *s);

#endif
