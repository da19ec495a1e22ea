/* Reads cluster_secret_file and cluster_secondary_secret_file. A secret is the
 * whole file without its final line breaks, so it may have several lines.
 * Owner: the thread that starts and reloads the broker. */
#ifndef BROKER_CLUSTER_SECRETS_H
#define BROKER_CLUSTER_SECRETS_H

#include "broker/config/config.h"
#include "cluster/cluster.h"

#define CLUSTER_SECRET_LEN_MIN 16

/* Fills *out, which the caller wipes. Returns 0, or ERR_IO or ERR_INVALID with
 * a message in `error` (256 bytes) that contains no secret. */
int cluster_secrets_read(struct hello_secrets *out, const struct config *cfg,
                         char *error);

#endif
