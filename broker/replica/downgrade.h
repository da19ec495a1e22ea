/* Workers do not know the cluster's feature level. This rewrites their commands
 * for nodes below level 3. Private to broker/replica. Pure. */
#ifndef BROKER_REPLICA_DOWNGRADE_H
#define BROKER_REPLICA_DOWNGRADE_H

#include "base/bytes.h"

/* Removes the reports from each ACK, and the fields about jobs from each
 * CLOSED. The number of commands stays the same. */
void downgrade_to_level_2(struct buf *commands);

#endif
