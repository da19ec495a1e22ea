/* The commands 'queues delete' and 'queues move'. */
#ifndef ADMIN_AVOCETCTL_GROUP_END_H
#define ADMIN_AVOCETCTL_GROUP_END_H

#include "admin/avocetctl/call.h"

/* Moves the jobs if a second word names a group. Returns an exit code. */
int group_end_run(const struct control *c);

#endif
