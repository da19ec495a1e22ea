/* avocetd --salvage. */
#ifndef ADMIN_AVOCETD_SALVAGE_H
#define ADMIN_AVOCETD_SALVAGE_H

#include "admin/avocetd/skips.h"
#include "cluster/offline/offline.h"

/* Salvages the node's data into `directory`, and prints what was lost. Returns
 * as offline_salvage(). */
int daemon_salvage(const struct offline_options *opt, const char *directory,
                   struct skips *skips, char *error);

#endif
