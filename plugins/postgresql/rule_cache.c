#include "plugins/postgresql/rule_cache.h"

#include "base/hash.h"
#include "base/mem.h"
#include "plugins/postgresql/rows.h"

/* The owner's record of a dictionary entry. The entry's value is its expiry
 * time, its generation and the rule set. */
struct entry {
    struct hashmap_node node;
    struct list link;
    uint64_t expires_ms;
    size_t bytes;
    struct bytes key; /* follows the struct */
};

void rule_cache_init(struct rule_cache *cache, size_t capacity,
                     uint64_t lifetime_ms)
{
    hash_init();
    *cache = (struct rule_cache){.sets = DICTIONARY_EMPTY,
                                 .capacity = lifetime_ms > 0 ? capacity : 0,
                                 .lifetime_ms = lifetime_ms};
    list_init(&cache->by_age);
}

static bool has_key(const struct hashmap_node *node, const void *key)
{
    return bytes_equal(((const struct entry *)(const void *)node)->key,
                       *(const struct bytes *)key);
}

static struct entry *oldest(const struct rule_cache *cache)
{
    return list_empty(&cache->by_age)
               ? NULL
               : container_of(cache->by_age.next, struct entry, link);
}

static void evict(struct rule_cache *cache, struct entry *entry)
{
    dictionary_set(&cache->sets, entry->key, (struct bytes){0});
    hashmap_remove(&cache->by_key, &entry->node);
    list_remove(&entry->link);
    cache->bytes -= entry->bytes;
    mem_free(entry);
}

/* Also frees a few expired sets, so that the cache shrinks after a peak. */
static void make_room(struct rule_cache *cache, size_t bytes, uint64_t now_ms)
{
    struct entry *entry;
    for (unsigned count = 0; (entry = oldest(cache)) != NULL; count++) {
        if (cache->by_key.count < cache->capacity &&
            cache->bytes + bytes <= RULE_CACHE_BYTES_MAX &&
            (entry->expires_ms > now_ms || count >= 8)) {
            return;
        }
        evict(cache, entry);
    }
}

void rule_cache_put(struct rule_cache *cache, struct bytes key,
                    struct bytes set, struct rule_cache_time loaded)
{
    if (cache->capacity == 0) {
        return;
    }
    uint64_t hash = hash_bytes(key.p, key.len);
    struct hashmap_node *old = hashmap_get(&cache->by_key, hash, has_key, &key);
    if (old != NULL) {
        evict(cache, container_of(old, struct entry, node));
    }
    struct entry *entry = mem_alloc(sizeof *entry + key.len);
    *entry = (struct entry){.expires_ms = loaded.ms + cache->lifetime_ms,
                            .bytes = 2 * key.len + set.len,
                            .key = bytes_of(entry + 1, key.len)};
    (void)bytes_put((uint8_t *)(entry + 1), key);
    make_room(cache, entry->bytes, loaded.ms);
    hashmap_add(&cache->by_key, &entry->node, hash);
    list_push_back(&cache->by_age, &entry->link);
    cache->bytes += entry->bytes;

    struct buf value = {0};
    buf_add_u64(&value, entry->expires_ms);
    buf_add_u64(&value, loaded.generation);
    buf_add(&value, set.p, set.len);
    dictionary_set(&cache->sets, key, buf_bytes(&value));
    buf_close(&value);
}

struct lookup {
    struct rule_cache_time now;
    const struct avocet_act *act;
    const struct rights_names *names;
    struct buf *bypassed;
    int answer;
};

static void judge_value(void *context, struct bytes value)
{
    struct lookup *lookup = context;
    struct reader in = reader_of(value);
    uint64_t expires_ms = reader_u64(&in);
    uint64_t generation = reader_u64(&in);
    if (lookup->now.ms < expires_ms && lookup->now.generation == generation) {
        lookup->answer =
            rule_set_judge(reader_bytes(&in, reader_left(&in)), lookup->act,
                           lookup->names, lookup->bypassed);
    }
}

int rule_cache_judge(struct rule_cache *cache, struct bytes key,
                     struct rule_cache_time now, const struct avocet_act *act,
                     const struct rights_names *names, struct buf *bypassed)
{
    struct lookup lookup = {now, act, names, bypassed, AVOCET_LATER};
    (void)dictionary_get(&cache->sets, key, judge_value, &lookup);
    return lookup.answer;
}

void rule_cache_close(struct rule_cache *cache)
{
    for (struct entry *entry; (entry = oldest(cache)) != NULL;) {
        evict(cache, entry);
    }
    hashmap_close(&cache->by_key);
    dictionary_clear(&cache->sets);
}
