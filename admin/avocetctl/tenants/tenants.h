/* avocetctl tenants. Each command returns an exit code. */
#ifndef ADMIN_AVOCETCTL_TENANTS_TENANTS_H
#define ADMIN_AVOCETCTL_TENANTS_TENANTS_H

#include "admin/avocetctl/call.h"

int ctl_tenants_list(const struct control *c);
int ctl_tenants_show(const struct control *c);
int ctl_tenants_set(const struct control *c);
int ctl_tenants_purge(const struct control *c);
int ctl_tenants_delete(const struct control *c);

#endif
