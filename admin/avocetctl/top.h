/* The command `top`. */
#ifndef ADMIN_AVOCETCTL_TOP_H
#define ADMIN_AVOCETCTL_TOP_H

#include "admin/avocetctl/call.h"

/* Rates, nodes, alarms, and the clients that are most behind; again every two
 * seconds, unless c->once. Returns an exit code. */
int top_show(const struct control *c);

#endif
