/* The shared group that a request's path names. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MESSAGES_GROUP_NAME_H
#define ADMIN_HTTP_MESSAGES_GROUP_NAME_H

#include "admin/http/core/request.h"

/* Does the first parameter name one group, rather than a policy scope such as
 * $share? */
bool group_name_is_valid(const struct request *q);
/* Sets *name to that parameter. Returns false after answering 400. */
bool group_name_parse(struct request *q, struct bytes *name);

#endif
