/* avocetctl traces: packet traces of the whole cluster. Each function returns
 * an exit code. */
#ifndef ADMIN_AVOCETCTL_TRACES_TRACES_H
#define ADMIN_AVOCETCTL_TRACES_TRACES_H

#include "admin/avocetctl/call.h"

int traces_list(const struct control *c);
/* Waits up to 10 s until every live node is recording, and warns otherwise. */
int traces_start(const struct control *c);
/* Holds the logs of all nodes in memory, at most 4 MiB each. */
int traces_show(const struct control *c);
int traces_stop(const struct control *c);
int traces_remove(const struct control *c);

#endif
