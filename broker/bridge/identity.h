/* A bridge's view of the cluster: its two client IDs, its published state, and
 * whether its outgoing topics are being queued.
 *
 * The default remote client ID is <hostname>.<name>, as in Mosquitto. The first
 * leader stores it in the cluster, so that it survives a failover and a change
 * of host name. A random suffix is added if another broker on the same host
 * already uses that ID towards the same address, or if the environment has
 * AVOCET_UNIQUE_BRIDGE_IDS=true: containers have the same host names at every
 * site. A bridge that has a session from version 0.1.0 keeps its IDs.
 *
 * Owner: identity_poll() runs on the cluster thread. The bridge's own thread
 * reads the IDs once `resolved` is set, and writes `connected`. */
#ifndef BROKER_BRIDGE_IDENTITY_H
#define BROKER_BRIDGE_IDENTITY_H

#include "broker/bridge/settings.h"
#include "plugins/api/bridge_node.h"

#include <stdatomic.h>

struct identity {
    const struct settings *settings;
    atomic_bool resolved;
    char *remote_id, *local_id, *state_topic; /* immutable once resolved */
    atomic_bool connected; /* both sides are connected and subscribed */

    /* the cluster thread's */
    char *setting;   /* name of the setting that holds the default ID */
    char *candidate; /* proposed as its value; NULL: none yet */
    bool wants_suffix;
    uint64_t retry_at_ms;
    int claim_fd;      /* reserves the default ID on this host; -1: none */
    int published;     /* the last state published as leader; -1: none */
    size_t subscribed; /* this many topic rules are known to be in place */
};

/* `settings` must outlive the identity. */
void identity_init(struct identity *id, const struct settings *settings);
void identity_close(struct identity *id);

/* Resolves the IDs and publishes a changed state. Returns true once the local
 * session has all outgoing subscriptions, or needs none. */
bool identity_poll(struct identity *id, const struct bridge_node *node);

#endif
