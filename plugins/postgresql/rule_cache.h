/* Rule sets (rows.h) by the parameters of the query that loaded them. All live
 * equally long, so the oldest one makes room for a new one.
 * Owner: one thread, but any thread may call rule_cache_judge(). */
#ifndef PLUGINS_POSTGRESQL_RULE_CACHE_H
#define PLUGINS_POSTGRESQL_RULE_CACHE_H

#include "base/dictionary.h"
#include "base/list.h"
#include "plugins/kit/rights.h"

#define RULE_CACHE_BYTES_MAX (64u << 20) /* of keys and rule sets */

struct rule_cache {
    struct dictionary sets;
    struct list by_age; /* the oldest first */
    struct hashmap by_key;
    size_t bytes;
    size_t capacity; /* rule sets; 0 disables the cache */
    uint64_t lifetime_ms;
};

/* When a query started, or when a lookup happens. A rule set is valid only in
 * the generation in which its query started. */
struct rule_cache_time {
    uint64_t ms;
    uint64_t generation;
};

void rule_cache_init(struct rule_cache *cache, size_t capacity,
                     uint64_t lifetime_ms);

/* Copies the key and the set, and replaces an older set with this key. */
void rule_cache_put(struct rule_cache *cache, struct bytes key,
                    struct bytes set, struct rule_cache_time loaded);

/* As rule_set_judge(); AVOCET_LATER if there is no valid set. */
int rule_cache_judge(struct rule_cache *cache, struct bytes key,
                     struct rule_cache_time now, const struct avocet_act *act,
                     const struct rights_names *names, struct buf *bypassed);

void rule_cache_close(struct rule_cache *cache);

#endif
