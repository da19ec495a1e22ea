/* Commands of avocetctl that are one call each: its answer as a table, or
 * nothing. */
#ifndef ADMIN_AVOCETCTL_SIMPLE_H
#define ADMIN_AVOCETCTL_SIMPLE_H

#include "admin/avocetctl/call.h"

int topics_list(const struct control *c);
int slow_list(const struct control *c);
int audit_list(const struct control *c);
int metrics_show(const struct control *c);

int keys_list(const struct control *c);
int keys_add(const struct control *c);
int keys_rotate(const struct control *c);
int keys_retire(const struct control *c);
int keys_remove(const struct control *c);


int call_any(const struct control *c);

#endif
