/* SHA-256 digests of deduplication keys and of the names of delayed messages.
 * They are stored and compared across nodes and versions, so their input must
 * never change. Pure. */
#ifndef BROKER_STATE_GROUND_DIGEST_H
#define BROKER_STATE_GROUND_DIGEST_H

#include "broker/state/ground/delayed_owners.h"

/* `scope` is the topic of a key, or the mount point of a name. The result's
 * `high` is never 0. */
struct pair digest_of(struct delayed_owner owner, struct bytes scope,
                      struct bytes text);

#endif
