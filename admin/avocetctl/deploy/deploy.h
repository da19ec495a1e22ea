/* The commands that set up a cluster on hosts with the Debian package. All
 * can be repeated, and return an exit code. */
#ifndef ADMIN_AVOCETCTL_DEPLOY_DEPLOY_H
#define ADMIN_AVOCETCTL_DEPLOY_DEPLOY_H

#include "admin/avocetctl/call.h"

int deploy_init(const struct control *c);
int deploy_install(const struct control *c);
int deploy_restore(const struct control *c);
int deploy_rejoin(const struct control *c);

/* On a host where deploy_install() has run, and unless the user has named a
 * URL: fills in the local API's URL, CA and, if it is readable, password. */
void deploy_use_local_node(struct control *c);

#endif
