/* The stored policies of shared groups, with or without a group.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_MESSAGES_POLICIES_H
#define ADMIN_HTTP_MESSAGES_POLICIES_H

#include "base/bytes.h"

struct request;

void api_policies_list(struct request *q);
/* Answers a dry run of these valid words, for the scope in the path. */
void policies_preview(struct request *q, struct bytes words);

#endif
