/* Lets other threads keep copies of the cluster's settings. */
#ifndef BROKER_REPLICA_SETTINGS_VERSION_H
#define BROKER_REPLICA_SETTINGS_VERSION_H

#include <stdint.h>

struct replica;

/* Rises when any setting changes on this node, before the command is answered,
 * and when a snapshot is installed. Any thread. */
uint64_t replica_settings_version(const struct replica *r);

#endif
