/* avocetctl import: users, ACLs and stored messages from other brokers.
 *
 * Each command converts the whole file and lets the node validate the result
 * before it changes anything. Each returns an exit code. */
#ifndef ADMIN_AVOCETCTL_IMPORT_IMPORT_H
#define ADMIN_AVOCETCTL_IMPORT_IMPORT_H

#include "admin/avocetctl/call.h"

int import_emqx_users(const struct control *c);
int import_emqx_acl(const struct control *c);
int import_emqx4_data(const struct control *c);
int import_dynamic_security(const struct control *c);
int import_mosquitto_db(const struct control *c);

#endif
