/* avocetd --identify: describes the data of a stopped node, so that `avocetctl
 * cluster install` can decide whether to keep it. */
#ifndef ADMIN_AVOCETD_IDENTIFY_H
#define ADMIN_AVOCETD_IDENTIFY_H

#include "cluster/offline/offline.h"

/* Prints the JSON object that avocetd(8) describes. Returns 0, or an error with
 * a message in `error` (256 bytes). */
int daemon_identify(const struct offline_options *opt, char *error);

/* --describe: prints what avocetctl needs of the configuration, as JSON. */
struct config;
int daemon_describe(const struct config *cfg, char *error);

#endif
