/* avocetctl ban: who may not connect. avocetctl users: who may use the API. */
#ifndef ADMIN_AVOCETCTL_PEOPLE_H
#define ADMIN_AVOCETCTL_PEOPLE_H

#include "admin/avocetctl/call.h"

#include <stdint.h>

int ban_list(const struct control *c);
int ban_add(const struct control *c);
int ban_remove(const struct control *c);

int users_list(const struct control *c);
int users_add(const struct control *c);
int users_set(const struct control *c);
int users_passwd(const struct control *c);
int users_remove(const struct control *c);

/* Builds the request from KIND=VALUE and the optional settings. Prints a usage
 * error and returns NULL if one is invalid. `now_s`: UNIX seconds. */
json_t *ban_body(char *const *words, int count, uint64_t now_s);

#endif
