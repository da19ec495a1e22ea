/* Opening a replica whose log may be damaged. */
#ifndef BROKER_REPLICA_REPAIR_H
#define BROKER_REPLICA_REPAIR_H

#include "broker/replica/replica.h"

/* As replica_open(), but a node with a damaged log starts empty if its cluster
 * can repair it (cluster/offline/rejoin.h). */
int replica_open_or_rejoin(struct replica **out,
                           const struct replica_options *opt, char *error);

#endif
