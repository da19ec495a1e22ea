/* avocetctl logins: who may connect with MQTT. avocetctl rules: what they may
 * do. Both as the cluster keeps them. */
#ifndef ADMIN_AVOCETCTL_LOGINS_H
#define ADMIN_AVOCETCTL_LOGINS_H

#include "admin/avocetctl/call.h"

int logins_list(const struct control *c);
int logins_add(const struct control *c);
int logins_passwd(const struct control *c);
int logins_remove(const struct control *c);

int rules_list(const struct control *c);
int rules_set(const struct control *c);
int rules_remove(const struct control *c);

/* Path of the rules of "all", "username=X", "clientid=X" or, with `many`,
 * "users" or "clients"; the caller frees it. NULL: it is none of them. */
char *rules_path(const char *who, bool many);
/* Builds {"rules": […]} from words like "allow publish a/# qos=0,1". Prints a
 * usage error and returns NULL if one is invalid. */
json_t *rules_body(char *const *words, int count);

#endif
