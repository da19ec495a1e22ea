/* The last step of the commands that start the local node. */
#ifndef ADMIN_AVOCETCTL_DEPLOY_AWAIT_H
#define ADMIN_AVOCETCTL_DEPLOY_AWAIT_H

#include "admin/avocetctl/deploy/bundle.h"
#include "admin/avocetctl/http.h"

#include <stdint.h>

/* Records that this installation founds a cluster, so that await_node() creates
 * the first MQTT user, even in a repeat after an interruption. Returns an exit
 * code. */
int await_note_founding(const struct bundle *bundle);

/* Waits until the local node serves, and prints what is missing meanwhile. Then
 * creates the first MQTT user of a new cluster. Returns an exit code.
 *
 * With a `timeout_ms` of 0 it waits for a minute, or an hour while the node
 * copies data. It then also succeeds if a new cluster lacks only hosts that are
 * not installed yet, so that one shell can install them in turn. */
int await_node(const struct bundle *bundle, uint64_t timeout_ms);

/* Only waits until node `id` serves at `api`, with the same limits. `source` is
 * the host whose cluster it joins, or NULL. Returns an exit code. */
int await_serving(const struct api *api, unsigned id, const char *source,
                  uint64_t timeout_ms);

#endif
