/* Saving ACL rules whose filter begins with $share/ or $queue/.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_ACCESS_GROUP_RULES_H
#define ADMIN_HTTP_ACCESS_GROUP_RULES_H

#include "admin/http/core/request.h"

/* The warnings that a request has had. Zero-initialised: none. */
struct group_rule_warnings {
    bool allow, publish, no_filter;
};

/* Call it before a packed list is stored. It warns of rules that do less than
 * they say. */
void group_rules_prepare(struct request *q, struct buf *packed,
                         struct group_rule_warnings *warned);

#endif
