/* Finds the logins that a change of tenants takes something away from. */
#ifndef ADMIN_AVOCETCTL_TENANTS_LOST_ACCESS_H
#define ADMIN_AVOCETCTL_TENANTS_LOST_ACCESS_H

#include "admin/avocetctl/call.h"

/* `before` and `after` map the names of all tenants to their definitions.
 * Returns a new object, which maps a changed tenant to an array of sentences
 * that are safe to print. It asks the node for its API keys and users, to name
 * those that a prefix matches. If the caller may not list them, it names the
 * prefix. */
json_t *lost_access_find(const struct control *c, json_t *before,
                         json_t *after);

#endif
