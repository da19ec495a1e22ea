/* The lag notices that a worker has received, by publisher. A publisher has at
 * most one: the latest. A notice expires unless it is renewed, so the table is
 * bounded by the publishers that were active since notices_expire().
 * Pure. Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CONTAINERS_NOTICES_H
#define BROKER_SESSION_CONTAINERS_NOTICES_H

#include "base/hashmap.h"
#include "broker/mqtt/lag_notice.h"

/* Zero-initialized, it is empty. */
struct notices {
    struct u64map by_publisher;
};

static inline bool notices_any(const struct notices *all)
{
    return all->by_publisher.count > 0;
}

/* `notice` names a publisher, and is valid before `until_ms`. */
void notices_put(struct notices *all, const struct lag_notice *notice,
                 uint64_t until_ms);
/* NULL if it has no valid notice. The result lasts until the next change. */
const struct lag_notice *notices_find(const struct notices *all,
                                      uint64_t publisher, uint64_t now_ms);
/* Removes all notices about a subscriber. */
void notices_withdraw(struct notices *all, uint64_t subscriber);
/* Frees those that are no longer valid. */
void notices_expire(struct notices *all, uint64_t now_ms);
void notices_close(struct notices *all);

#endif
