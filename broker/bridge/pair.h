/* One bridge: a client of this node and one of the other broker, and a thread
 * that carries messages between them. A message is acknowledged where it came
 * from when it is acknowledged where it went, so that whatever ends in between,
 * it is sent again. While the other side is down, messages wait in the session
 * of the local client, which is the cluster's and has its limits.
 *
 * Of the nodes of a cluster the one that leads runs it. */
#ifndef PLUGINS_BRIDGE_PAIR_H
#define PLUGINS_BRIDGE_PAIR_H

#include "broker/bridge/settings.h"
#include "plugins/api/bridge_node.h"

struct pair;

struct pair_local {
    const char *path; /* of the node's own socket */
    const char *username, *password;
};

/* Takes the settings; `host` and `local` outlive it. NULL with a sentence in
 * error (then the settings are destroyed). */
struct pair *pair_create(const struct avocet_host *host,
                         const struct pair_local *local,
                         struct settings *settings, char *error,
                         size_t error_size);
/* Lets the node serve the bridge. For the result, see identity_poll().
 * Cluster thread only. */
bool pair_poll(struct pair *p, const struct bridge_node *node);
/* Tells it to end, which may take as long as a name server takes to answer. */
void pair_stop(struct pair *p);
/* Ends the thread, says goodbye to both sides. */
void pair_destroy(struct pair *p);

#endif
