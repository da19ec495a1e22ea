/* Parses the ACL rules of one user, one client, or all clients. Pure. */
#ifndef ADMIN_HTTP_ACCESS_RULE_SET_H
#define ADMIN_HTTP_ACCESS_RULE_SET_H

#include "plugins/database/database.h"

#include <jansson.h>

#define RULE_SET_ERROR_SIZE 512u

/* Appends the packed form of object["rules"]. `name` is the user name or client
 * id that the rules are for, and empty for DATABASE_RULES_OF_ALL. A "username"
 * or "clientid" member that would select other clients is an error. Returns
 * false with a message in `error`. */
bool rule_set_parse(struct buf *out, enum database_kind kind, struct bytes name,
                    const json_t *object, char error[RULE_SET_ERROR_SIZE]);

#endif
