/* Verdicts that are still good, by the request that they answer: least recently
 * used ones make room. What was asked is kept as a hash only.
 * Owner: one thread. */
#ifndef PLUGINS_HTTP_CACHE_H
#define PLUGINS_HTTP_CACHE_H

#include "base/hashmap.h"
#include "base/list.h"
#include "plugins/http/verdict.h"

#define CACHE_KEY_SIZE 32u

/* A provisional denial is asked again after this time. It is shorter than a
 * session's own cache of a denial, so that the two do not add up. */
#define CACHE_RETRY_MS 500u
/* Such requests in a second, as long as the server keeps denying. */
#define CACHE_RETRY_RATE_MAX 16u
/* For this long, a revocation counts as recent. */
#define CACHE_REVOKED_MS 10000u
/* A 401 or 403 that has lasted this long ends a subscription in any case. */
#define CACHE_FORBIDDEN_MS 30000u

struct cache {
    struct hashmap by_key;
    struct list used; /* the latest in front */
    size_t max;       /* 0: nothing is kept */
    uint64_t reversed_ms; /* when a provisional denial last became an allow */
    uint64_t allowed_ms;  /* when the server last did not deny */
    uint64_t retry_second;
    unsigned retries; /* in retry_second */
};

void cache_init(struct cache *c, size_t max);
void cache_close(struct cache *c);
/* NULL: the server must be asked. Good until the next call.
 * Sets *refresh if the result is a confirmed denial that should be asked again
 * in the background. If `refresh` is NULL, that case returns NULL instead. */
const struct verdict *cache_get(struct cache *c, const uint8_t *key,
                                uint64_t now_ms, bool *refresh);
void cache_put(struct cache *c, const uint8_t *key, const struct verdict *v,
               uint64_t until_ms);

struct cache_time {
    uint64_t now_ms, until_ms;
};
/* Stores the result of an authorization, and sets v->provisional and
 * v->revoked. `was_allowed`: the broker has this permission cached.
 *
 * A denial by a status alone may come from a proxy whose service is away. It is
 * provisional if it replaces a permission, or if its status is not 401 or 403.
 * cache_get() has a few provisional denials asked again. Once the server has
 * reversed one, all earlier ones are asked again.
 *
 * A provisional denial is confirmed when the server repeats it. For a
 * revocation, that counts only after CACHE_REVOKED_MS, and if the server has
 * allowed something since, so that no message is dropped after an outage.
 * A provisional denial ends a subscription only when it is confirmed, or after
 * CACHE_FORBIDDEN_MS, because a node may have no other request to allow. */
void cache_put_permission(struct cache *c, const uint8_t *key,
                          struct verdict *v, bool was_allowed,
                          struct cache_time time);

#endif
