/* The steps that restore, recover and salvage share. Private to
 * cluster/offline. Each returns 0, or an error with a message in `error`. */
#ifndef CLUSTER_OFFLINE_STEPS_H
#define CLUSTER_OFFLINE_STEPS_H

#include "cluster/offline/places.h"

/* ERR_EXISTS if the data directory holds a node's data. */
int offline_check_empty(const struct offline_options *opt,
                        const struct places *p, char *error);
/* Creates the data directory if it is missing, but not its parent. */
int offline_create_directory(const struct offline_options *opt, char *error);
/* Makes the finished state in p->staging that of a new one-node cluster. */
int offline_found_cluster(const struct offline_options *opt,
                          const struct places *p, char *error);
/* Whether a node accepts connections at this address. */
bool offline_answers(const char *address);
/* ERR_DENIED if a member other than `self` accepts connections. */
int offline_check_gone(const struct consensus_config *members, uint64_t self,
                       char *error);

#endif
