/* Tells an operator that another login has settled a name.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_TIMEOUTS_SETTLER_H
#define BROKER_STATE_TIMEOUTS_SETTLER_H

#include "broker/state/ground/delayed_owners.h"

struct machine;

/* Finds an owner for which the name without a mount point is settled, among
 * those of ended_recent_owners(). The result is valid until the next change. */
bool timeout_find_settler(const struct machine *m, struct bytes name,
                          uint64_t now_ms, struct delayed_owner *out);

#endif
