/* An administrator of the HTTP API can send any file under sink_secrets_dir to
 * a URL, so the node's own secrets must lie elsewhere. Owner: any thread. */
#ifndef BROKER_CONFIG_SECRETS_DIR_H
#define BROKER_CONFIG_SECRETS_DIR_H

#include "broker/config/config.h"

/* Returns the path of a configuration file, key, secret or data directory of
 * this node that lies in sink_secrets_dir, or NULL. It resolves symbolic links.
 * A directory that does not exist holds nothing. */
const char *config_secrets_dir_exposes(const struct config *c);

#endif
