#include "plugins/http/cache.h"

#include "base/mem.h"
#include "plugins/api/avocet_plugin.h"

#include <string.h>

struct entry {
    struct hashmap_node node;
    struct list link;
    uint8_t key[CACHE_KEY_SIZE];
    uint64_t until_ms;
    uint64_t asked_ms; /* of a provisional denial: its last request or answer */
    uint64_t denied_ms; /* of the first of its provisional denials in a row */
    bool confirmed;     /* see cache_put_permission() */
    bool singled_out;   /* it was repeated after another request was allowed */
    struct verdict verdict;
};

/* Keys are hashes with a secret in them: any part will do. */
static uint64_t hash_of(const uint8_t *key)
{
    uint64_t hash;
    memcpy(&hash, key, sizeof hash);
    return hash;
}

static bool is_of(const struct hashmap_node *node, const void *key)
{
    const struct entry *e = (const struct entry *)(const void *)node;
    return memcmp(e->key, key, CACHE_KEY_SIZE) == 0;
}

static struct entry *find(const struct cache *c, const uint8_t *key)
{
    return (struct entry *)(void *)hashmap_get(&c->by_key, hash_of(key), is_of,
                                               key);
}

static void drop(struct cache *c, struct entry *e)
{
    hashmap_remove(&c->by_key, &e->node);
    list_remove(&e->link);
    mem_free(e);
}

void cache_init(struct cache *c, size_t max)
{
    *c = (struct cache){.max = max};
    list_init(&c->used);
}

void cache_close(struct cache *c)
{
    while (!list_empty(&c->used)) {
        drop(c, container_of(c->used.next, struct entry, link));
    }
    hashmap_close(&c->by_key);
}

static bool take_retry(struct cache *c, struct entry *e, uint64_t now_ms)
{
    if (c->retry_second != now_ms / 1000) {
        c->retry_second = now_ms / 1000;
        c->retries = 0;
    }
    if (c->retries == CACHE_RETRY_RATE_MAX) {
        return false;
    }
    c->retries++;
    e->asked_ms = now_ms;
    return true;
}

/* An expired entry stays, because cache_put_permission() compares with it. */
const struct verdict *cache_get(struct cache *c, const uint8_t *key,
                                uint64_t now_ms, bool *refresh)
{
    struct entry *e = find(c, key);
    if (e == NULL) {
        return NULL;
    }
    list_remove(&e->link);
    list_push_front(&c->used, &e->link);
    if (now_ms >= e->until_ms) {
        return NULL;
    }
    if (!e->verdict.provisional || now_ms < e->asked_ms + CACHE_RETRY_MS) {
        return &e->verdict;
    }
    bool in_background = refresh != NULL && e->confirmed;
    if (e->asked_ms <= c->reversed_ms && !(in_background && e->singled_out)) {
        return NULL; /* an outage seems to have ended */
    }
    bool retries = take_retry(c, e, now_ms);
    if (in_background) {
        *refresh = retries;
    }
    return retries && !in_background ? NULL : &e->verdict;
}

void cache_put(struct cache *c, const uint8_t *key, const struct verdict *v,
               uint64_t until_ms)
{
    if (c->max == 0) {
        return;
    }
    struct entry *e = find(c, key); /* two asked at the same time */
    if (e != NULL) {
        drop(c, e);
    }
    if (c->by_key.count >= c->max) {
        drop(c, container_of(c->used.prev, struct entry, link));
    }
    e = mem_zalloc(1, sizeof *e);
    memcpy(e->key, key, sizeof e->key);
    e->until_ms = until_ms;
    e->verdict = *v;
    hashmap_add(&c->by_key, &e->node, hash_of(key));
    list_push_front(&c->used, &e->link);
}

void cache_put_permission(struct cache *c, const uint8_t *key,
                          struct verdict *v, bool was_allowed,
                          struct cache_time time)
{
    enum { UNAUTHORIZED = 401, FORBIDDEN = 403 };
    const struct entry *old = find(c, key);
    bool repeated = old != NULL && old->verdict.provisional;
    uint64_t denied_ms = repeated ? old->denied_ms : time.now_ms;
    if (v->answer != AVOCET_DENY) {
        c->allowed_ms = time.now_ms;
    }
    if (old != NULL) {
        was_allowed |=
            old->verdict.answer != AVOCET_DENY || old->verdict.revoked;
        if (old->verdict.provisional && v->answer != AVOCET_DENY) {
            c->reversed_ms = time.now_ms;
        }
    }
    v->revoked = v->status != 0 && was_allowed;
    bool forbids = v->status == UNAUTHORIZED || v->status == FORBIDDEN;
    v->provisional = v->revoked || (v->status != 0 && !forbids);
    v->ends_subscription = forbids; /* without a cache, nothing confirms it */
    cache_put(c, key, v, time.until_ms);
    struct entry *stored = find(c, key);
    if (stored != NULL) {
        stored->asked_ms = time.now_ms;
        stored->denied_ms = denied_ms;
        stored->singled_out = c->allowed_ms > denied_ms;
        bool is_recent = time.now_ms < denied_ms + CACHE_REVOKED_MS;
        stored->confirmed =
            v->revoked ? stored->singled_out && !is_recent : repeated;
        v->ends_subscription =
            (stored->singled_out && !is_recent) ||
            (forbids && time.now_ms >= denied_ms + CACHE_FORBIDDEN_MS);
        stored->verdict.ends_subscription = v->ends_subscription;
    }
}
