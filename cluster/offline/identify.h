/* Tells whose data a stopped node's directory holds, whatever node id and
 * cluster name are configured. Owner: the main thread. */
#ifndef CLUSTER_OFFLINE_IDENTIFY_H
#define CLUSTER_OFFLINE_IDENTIFY_H

#include "cluster/offline/offline.h"

struct offline_identity {
    uint64_t id;    /* 0: there is no data */
    bool clustered; /* the node has run with a cluster listener */
    bool log_ahead; /* the log has entries that the state lacks */
};

/* Calls opt->review with the state, if there is data. Returns 0, or an error
 * with a message in `error` (256 bytes): ERR_BUSY if the node runs. */
int offline_identify(const struct offline_options *opt,
                     struct offline_identity *out, char *error);

#endif
