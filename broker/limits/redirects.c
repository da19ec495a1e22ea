#include "broker/limits/redirects.h"

#include "base/hash.h"
#include "base/hashmap.h"
#include "base/mem.h"
#include "base/rand.h"

#include <assert.h>
#include <pthread.h>

/* An id's value is the end of its block, shifted left, and these flags. */
#define LASTING_FLAGS ((unsigned)REDIRECT_EXPECTED | REDIRECT_NUDGED)
#define UNTIL_SHIFT   3U

struct redirects {
    pthread_mutex_t lock;
    struct u64map newer, older; /* hash of an id -> its value */
    uint64_t rotate_ms;
    /* Of the hashes, which must survive a restart. It is secret, so clients
     * cannot choose their slots. Ids with equal hashes share one entry. */
    uint64_t seed;
};

struct redirects *redirects_create(void)
{
    struct redirects *r = mem_zalloc(1, sizeof *r);
    pthread_mutex_init(&r->lock, NULL);
    rand_secret(&r->seed, sizeof r->seed);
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
static uint64_t touch_hash(struct redirects *r, uint64_t hash, uint64_t added)
{
    pthread_mutex_lock(&r->lock);
    const void *found = u64map_get(&r->newer, hash);
    if (found == NULL) {
        found = u64map_get(&r->older, hash);
    }
    uint64_t old = (uintptr_t)found;
    uint64_t value =
        (added > old ? added : old) | ((added | old) & LASTING_FLAGS);
    if (value != 0) {
        (void)u64map_put(&r->newer, hash, (void *)(uintptr_t)value);
    }
    if (r->newer.count == REDIRECTS_GENERATION_MAX) {
        rotate(r);
    }
    pthread_mutex_unlock(&r->lock);
    return value;
}

static uint64_t touch(struct redirects *r, struct bytes client_id,
                      uint64_t added)
{
    return touch_hash(r, hash_stable(r->seed, client_id.p, client_id.len),
                      added);
}

void redirects_expect(struct redirects *r, struct bytes client_id)
{
    (void)touch(r, client_id, REDIRECT_EXPECTED);
}

void redirects_nudge(struct redirects *r, struct bytes client_id)
{
    (void)touch(r, client_id, LASTING_FLAGS);
}

static uint64_t block_from(uint64_t now_ms)
{
    return (now_ms + REDIRECT_MS) << UNTIL_SHIFT;
}

static unsigned flags_of(uint64_t value, uint64_t now_ms)
{
    unsigned flags = (unsigned)(value & LASTING_FLAGS);
    return now_ms < value >> UNTIL_SHIFT ? flags | REDIRECT_BLOCKED : flags;
}

void redirects_block(struct redirects *r, struct bytes client_id,
                     uint64_t now_ms)
{
    (void)touch(r, client_id, block_from(now_ms));
}

unsigned redirects_find(struct redirects *r, struct bytes client_id,
                        uint64_t now_ms)
{
    return flags_of(touch(r, client_id, 0), now_ms);
}

static bool looks_assigned(struct bytes id)
{
    if (id.len < ASSIGNED_ID_DIGITS) {
        return false;
    }
    for (size_t i = id.len - ASSIGNED_ID_DIGITS; i < id.len; i++) {
        uint8_t c = id.p[i];
        if ((c < '0' || c > '9') && (c < 'a' || c > 'f')) {
            return false;
        }
    }
    return true;
}

/* The prefix tells assigned ids from similar ones that clients have chosen. */
static uint64_t touch_unnamed(struct redirects *r,
                              const struct redirect_client *c, uint64_t added)
{
    if (!looks_assigned(c->id)) {
        return 0;
    }
    uint64_t hash =
        hash_stable(r->seed, c->id.p, c->id.len - ASSIGNED_ID_DIGITS);
    hash = hash_stable(hash, c->address.p, c->address.len);
    hash = hash_stable(hash, c->username.p, c->username.len);
    return touch_hash(r, hash, added);
}

void redirects_expect_unnamed(struct redirects *r,
                              const struct redirect_client *c)
{
    (void)touch_unnamed(r, c, REDIRECT_EXPECTED);
}

void redirects_block_unnamed(struct redirects *r,
                             const struct redirect_client *c, uint64_t now_ms)
{
    (void)touch_unnamed(r, c, block_from(now_ms));
}

unsigned redirects_find_unnamed(struct redirects *r,
                                const struct redirect_client *c,
                                uint64_t now_ms)
{
    return flags_of(touch_unnamed(r, c, 0), now_ms);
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

/* ---- The encoding: the seed, the hashes, and a CRC-32C of both. */

static size_t encode_generation(const struct u64map *ids,
                                const struct u64map *except, struct buf *out)
{
    size_t count = 0;
    size_t cursor = 0;
    uint64_t hash = 0;
    const void *value = NULL;
    while ((value = u64map_next(ids, &cursor, &hash)) != NULL) {
        if (((uintptr_t)value & REDIRECT_EXPECTED) != 0 &&
            (except == NULL || u64map_get(except, hash) == NULL)) {
            buf_add_u64(out, hash);
            count++;
        }
    }
    return count;
}

size_t redirects_encode(struct redirects *r, struct buf *out)
{
    size_t start = out->len;
    buf_add_u64(out, r->seed);
    pthread_mutex_lock(&r->lock);
    size_t count = encode_generation(&r->older, &r->newer, out);
    count += encode_generation(&r->newer, NULL, out);
    pthread_mutex_unlock(&r->lock);
    buf_add_u32(out, hash_crc32c(0, out->data + start, out->len - start));
    assert(out->len - start <= REDIRECTS_ENCODED_MAX);
    return count;
}

bool redirects_load(struct redirects *r, struct bytes encoded)
{
    assert(r->newer.count == 0 && r->older.count == 0);
    if (encoded.len < sizeof(uint64_t) ||
        encoded.len % sizeof(uint64_t) != sizeof(uint32_t)) {
        return false;
    }
    size_t len = encoded.len - sizeof(uint32_t);
    struct reader crc = reader_of(bytes_of(encoded.p + len, sizeof(uint32_t)));
    if (reader_u32(&crc) != hash_crc32c(0, encoded.p, len)) {
        return false;
    }
    struct reader in = reader_of(bytes_of(encoded.p, len));
    r->seed = reader_u64(&in);
    while (reader_left(&in) > 0) {
        (void)touch_hash(r, reader_u64(&in), REDIRECT_EXPECTED);
    }
    return true;
}
