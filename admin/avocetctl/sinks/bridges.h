/* The commands for bridges. Each returns an exit status. */
#ifndef ADMIN_AVOCETCTL_SINKS_BRIDGES_H
#define ADMIN_AVOCETCTL_SINKS_BRIDGES_H

#include "admin/avocetctl/call.h"

int bridges_list(const struct control *c);
int bridges_delete(const struct control *c);
int bridges_resume(const struct control *c);

#endif
