/* Flattens the ACLs that Mosquitto's dynamic security plugin applies to one
 * client into a single list of rules.
 *
 * Mosquitto checks a subscription and each delivery against separate ACLs.
 * Avocet checks both against the subscribe rules, so those become the
 * intersection of the two. Pure. */
#ifndef ADMIN_IMPORT_DYNAMIC_ACL_H
#define ADMIN_IMPORT_DYNAMIC_ACL_H

#include "plugins/database/database.h"

#include <jansson.h>

enum acl_kind { ACL_PUBLISH, ACL_RECEIVE, ACL_SUBSCRIBE, ACL_KINDS };

struct acl {
    const char *filter; /* valid; borrowed */
    bool allow;
    bool literal; /* matches only a subscription to exactly this filter */
};

/* In order of precedence. Zero-initialized is empty. */
struct acl_list {
    struct acl items[DATABASE_RULES_MAX];
    size_t count;
    bool overflow; /* an ACL did not fit */
};

/* Appends the ACL, unless an earlier one makes it unreachable. */
void acl_list_add(struct acl_list *list, struct acl acl);

/* Returns the rules for lists that end with their defaults, or NULL if there
 * would be more than DATABASE_RULES_MAX. Sets *narrowed if a subscription that
 * Mosquitto accepted is now rejected. */
json_t *acl_lists_to_rules(const struct acl_list lists[ACL_KINDS],
                           bool *narrowed);

#endif
