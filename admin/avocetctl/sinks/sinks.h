/* avocetctl sinks. Each function returns an exit code. */
#ifndef ADMIN_AVOCETCTL_SINKS_SINKS_H
#define ADMIN_AVOCETCTL_SINKS_SINKS_H

#include "admin/avocetctl/call.h"

int sinks_list(const struct control *c);
int sinks_show(const struct control *c);
int sinks_set(const struct control *c);
int sinks_delete(const struct control *c);
int sinks_pause(const struct control *c);
int sinks_resume(const struct control *c);
int sinks_test(const struct control *c);

#endif
