/* avocetctl's commands for options, listeners and the evacuation of a node. */
#ifndef ADMIN_AVOCETCTL_OPERATE_H
#define ADMIN_AVOCETCTL_OPERATE_H

#include "admin/avocetctl/call.h"

int config_get(const struct control *c);
int config_set(const struct control *c);
int config_reset(const struct control *c);

int listeners_list(const struct control *c);
int listeners_add(const struct control *c);
int listeners_remove(const struct control *c);
int listeners_start(const struct control *c);
int listeners_stop(const struct control *c);

int evacuation_start(const struct control *c);
int evacuation_status(const struct control *c);
int evacuation_stop(const struct control *c);

#endif
