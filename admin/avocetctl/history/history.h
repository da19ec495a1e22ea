/* avocetctl history: what happened to timers and jobs. */
#ifndef ADMIN_AVOCETCTL_HISTORY_HISTORY_H
#define ADMIN_AVOCETCTL_HISTORY_HISTORY_H

#include "admin/avocetctl/call.h"

int ctl_history(const struct control *c);

#endif
