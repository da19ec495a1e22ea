/* Purges a queue, in rounds. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MESSAGES_GROUP_PURGE_H
#define ADMIN_HTTP_MESSAGES_GROUP_PURGE_H

#include "admin/http/core/request.h"

struct group;

/* The value of ?until= that selects the jobs that wait now. It is 0 if none
 * waits, if any of them is not in memory, or if a later job can take the place
 * of one (latest_only). Owner: the cluster thread. */
uint64_t group_purge_mark(const struct group *g);
/* Whether the cluster's level allows a purge to keep some jobs. */
bool group_purge_has_bounds(const struct request *q);
/* Answers the request. Its parameter 0 is a group with so many waiting jobs. */
void group_purge_begin(struct request *q, uint64_t waiting);

#endif
