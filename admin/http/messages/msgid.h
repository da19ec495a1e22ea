/* A message's id in a request. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MESSAGES_MSGID_H
#define ADMIN_HTTP_MESSAGES_MSGID_H

#include "admin/http/core/request.h"

/* Reads 16 or 32 hexadecimal digits. `id` gets the last 16, which are unique in
 * the cluster. Returns false after answering 400. */
bool msgid_parse(struct request *q, struct bytes text, uint64_t *id);

#endif
