/* The repair of a node that cannot start because its log is damaged. */
#ifndef CLUSTER_OFFLINE_REJOIN_H
#define CLUSTER_OFFLINE_REJOIN_H

#include "cluster/common/types.h"
#include "cluster/offline/offline.h"

/* Does offline_forget() if the log is flagged as damaged, and the other voters
 * that accept connections are a majority. `listed` are the members in the
 * configuration file. Does nothing while an earlier copy is set aside, so
 * that a failing disk does not fill with copies. Blocks for up to 1 s for each
 * voter's address. Logs what it does; true if the node is now empty. */
bool offline_rejoin_if_damaged(const struct offline_options *opt,
                               const struct cluster_member *listed,
                               size_t listed_n);

#endif
