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

/* At a terminal: shows how a node that was added gets its data, until it votes.
 */
int join_follow(const struct control *c, json_int_t id);
/* Waits until a node that was told to leave is no member any more; FAILED when
 * it stays one. */
int leave_follow(const struct control *c, json_int_t id);

#endif
