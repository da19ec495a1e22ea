/* The backlog and rates of each durable group over time: a sample every 10 s
 * for an hour, and one every 10 minutes for 7 days. Every node applies every
 * message, so each keeps the whole history, except while it does not serve.
 *
 * A group takes 27 KiB. Beyond GROUP_HISTORY_MAX groups, declared ones are
 * sampled first, and then the oldest. Owner: the admin thread. */
#ifndef ADMIN_HTTP_MONITORING_GROUP_HISTORY_H
#define ADMIN_HTTP_MONITORING_GROUP_HISTORY_H

#include "admin/http/core/context.h"

#define GROUP_HISTORY_MAX 200U
/* Bytes. A group with a longer subscription has no history. */
#define GROUP_HISTORY_NAME_MAX 1100U

struct group_history *group_history_create(void);
void group_history_destroy(struct group_history *all);
/* Once a second. */
void group_history_tick(struct http *h);

/* Messages per second in the last minute, by the id of a group. They are 0 if
 * the group has no history. */
struct group_rates {
    double received, finished;
};
struct group_rates group_history_rates(const struct http *h, uint64_t id);
/* Those rates, and the backlog of the last ten minutes; or JSON's null. */
json_t *group_history_trend(const struct http *h, uint64_t id);

void group_history_encode(const struct group_history *all, struct buf *out);
/* Into an empty history. False if the data is malformed. */
bool group_history_decode(struct group_history *all, struct bytes data);

#endif
