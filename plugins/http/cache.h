/* Verdicts that are still good, by the request that they answer: least recently
 * used ones make room. What was asked is kept as a hash only.
 * Owner: one thread. */
#ifndef PLUGINS_HTTP_CACHE_H
#define PLUGINS_HTTP_CACHE_H

#include "base/hashmap.h"
#include "base/list.h"
#include "plugins/http/verdict.h"

#define CACHE_KEY_SIZE 32u

struct cache {
    struct hashmap by_key;
    struct list used; /* the latest in front */
    size_t max;       /* 0: nothing is kept */
};

void cache_init(struct cache *c, size_t max);
void cache_close(struct cache *c);
/* NULL: none, or it is too old. Good until the next call. */
const struct verdict *cache_get(struct cache *c, const uint8_t *key,
                                uint64_t now_ms);
void cache_put(struct cache *c, const uint8_t *key, const struct verdict *v,
               uint64_t until_ms);

#endif
