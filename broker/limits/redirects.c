#include "broker/limits/redirects.h"

#include "base/hash.h"
#include "base/hashmap.h"
#include "base/mem.h"

#include <pthread.h>

/* An id's value is the end of its block, shifted left, and REDIRECT_EXPECTED in
 * the lowest bit. */
#define UNTIL_SHIFT 1U

struct redirects {
    pthread_mutex_t lock;
    struct u64map newer, older; /* hash of an id -> its value */
    uint64_t rotate_ms;
};

struct redirects *redirects_create(void)
{
    struct redirects *r = mem_zalloc(1, sizeof *r);
    pthread_mutex_init(&r->lock, NULL);
    return r;
}

void redirects_destroy(struct redirects *r)
{
    u64map_close(&r->newer);
    u64map_close(&r->older);
    pthread_mutex_destroy(&r->lock);
    mem_free(r);
}

static void rotate(struct redirects *r)
{
    u64map_close(&r->older);
    r->older = r->newer;
    r->newer = (struct u64map){0};
}

/* Merges `added` into the id's value, and returns the result. A missing id has
 * the value 0. */
static uint64_t touch(struct redirects *r, struct bytes client_id,
                      uint64_t added)
{
    uint64_t hash = hash_bytes(client_id.p, client_id.len);
    pthread_mutex_lock(&r->lock);
    const void *found = u64map_get(&r->newer, hash);
    if (found == NULL) {
        found = u64map_get(&r->older, hash);
    }
    uint64_t old = (uintptr_t)found;
    uint64_t value =
        (added > old ? added : old) | ((added | old) & REDIRECT_EXPECTED);
    if (value != 0) {
        (void)u64map_put(&r->newer, hash, (void *)(uintptr_t)value);
    }
    if (r->newer.count == REDIRECTS_GENERATION_MAX) {
        rotate(r);
    }
    pthread_mutex_unlock(&r->lock);
    return value;
}

void redirects_expect(struct redirects *r, struct bytes client_id)
{
    (void)touch(r, client_id, REDIRECT_EXPECTED);
}

void redirects_block(struct redirects *r, struct bytes client_id,
                     uint64_t now_ms)
{
    (void)touch(r, client_id, (now_ms + REDIRECT_MS) << UNTIL_SHIFT);
}

unsigned redirects_find(struct redirects *r, struct bytes client_id,
                        uint64_t now_ms)
{
    uint64_t value = touch(r, client_id, 0);
    unsigned flags = (unsigned)(value & REDIRECT_EXPECTED);
    return now_ms < value >> UNTIL_SHIFT ? flags | REDIRECT_BLOCKED : flags;
}

void redirects_expire(struct redirects *r, uint64_t now_ms)
{
    pthread_mutex_lock(&r->lock);
    if (now_ms >= r->rotate_ms) {
        r->rotate_ms = now_ms + (uint64_t)REDIRECTS_GENERATION_MS;
        rotate(r);
    }
    pthread_mutex_unlock(&r->lock);
}
