/* The commands that set up a cluster on hosts with the Debian package. All
 * can be repeated, and return an exit code. */
#ifndef ADMIN_AVOCETCTL_DEPLOY_DEPLOY_H
#define ADMIN_AVOCETCTL_DEPLOY_DEPLOY_H

#include "admin/avocetctl/call.h"

#define DEPLOY_ROTATION_ADVICE                                                 \
    "If the directory of 'cluster init' is lost, keep the data and move the "  \
    "cluster to a new CA, as 'avocetctl help cluster export' describes"

int deploy_init(const struct control *c);
int deploy_install(const struct control *c);
int deploy_export(const struct control *c);
int deploy_trust(const struct control *c);
int deploy_restore(const struct control *c);
int deploy_rejoin(const struct control *c);

/* On a host where deploy_install() has run, and unless the user has named a
 * URL: fills in the local API's URL, CA and, if it is readable, password. */
void deploy_use_local_node(struct control *c);

#endif
