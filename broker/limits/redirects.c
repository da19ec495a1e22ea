#include "broker/limits/redirects.h"

#include "base/hash.h"
#include "base/hashmap.h"
#include "base/mem.h"

#include <pthread.h>

/* A time in the past; a map cannot hold 0. */
#define NOT_BLOCKED 1U

struct redirects {
    pthread_mutex_t lock;
    struct u64map newer, older; /* hash of an id -> the end of its block */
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

/* Raises the id's value to at least `until_ms`, and returns it. A missing id
 * has the value 0. */
static uint64_t touch(struct redirects *r, struct bytes client_id,
                      uint64_t until_ms)
{
    uint64_t hash = hash_bytes(client_id.p, client_id.len);
    pthread_mutex_lock(&r->lock);
    const void *found = u64map_get(&r->newer, hash);
    if (found == NULL) {
        found = u64map_get(&r->older, hash);
    }
    if (until_ms < (uintptr_t)found) {
        until_ms = (uintptr_t)found;
    }
    if (until_ms != 0) {
        (void)u64map_put(&r->newer, hash, (void *)(uintptr_t)until_ms);
    }
    if (r->newer.count == REDIRECTS_GENERATION_MAX) {
        rotate(r);
    }
    pthread_mutex_unlock(&r->lock);
    return until_ms;
}

void redirects_expect(struct redirects *r, struct bytes client_id)
{
    (void)touch(r, client_id, NOT_BLOCKED);
}

void redirects_block(struct redirects *r, struct bytes client_id,
                     uint64_t now_ms)
{
    (void)touch(r, client_id, now_ms + REDIRECT_MS);
}

enum redirect redirects_find(struct redirects *r, struct bytes client_id,
                             uint64_t now_ms)
{
    uint64_t until_ms = touch(r, client_id, 0);
    if (until_ms == 0) {
        return REDIRECT_NONE;
    }
    return now_ms < until_ms ? REDIRECT_BLOCKED : REDIRECT_EXPECTED;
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
