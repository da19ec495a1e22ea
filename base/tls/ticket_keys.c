#include "base/tls/ticket_keys.h"

#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/rand.h"

#include <assert.h>
#include <openssl/sha.h>
#include <pthread.h>

/* The encoding: MAGIC, a count (u16), and for each key its start (u64),
 * lifetime (u32), name and secret. */
#define MAGIC      "AVTKEYS1"
#define MAGIC_SIZE (sizeof MAGIC - 1)
#define KEY_SIZE   (8 + 4 + TICKET_KEY_NAME_SIZE + TICKET_KEY_SECRET_SIZE)

_Static_assert(MAGIC_SIZE + 2 + (size_t)TICKET_KEYS_MAX * KEY_SIZE <=
                   TICKET_KEYS_ENCODED_MAX,
               "a full set can be encoded");

struct ticket_keys {
    pthread_mutex_t lock;
    uint32_t lifetime_s;
    uint64_t version;
    size_t count;
    struct ticket_key keys[TICKET_KEYS_MAX];
};

/* ---- one key */

static uint64_t period_of(uint32_t lifetime_s)
{
    return lifetime_s < 4 ? 1 : lifetime_s / 4;
}

static void name_of(const uint8_t *secret, uint8_t *name)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    if (SHA256(secret, TICKET_KEY_SECRET_SIZE, digest) == NULL) {
        fatal("tls", "cannot compute SHA-256");
    }
    memcpy(name, digest, TICKET_KEY_NAME_SIZE);
}

static void generate(struct ticket_key *key, uint64_t start_s,
                     uint32_t lifetime_s)
{
    key->start_s = start_s;
    key->lifetime_s = lifetime_s;
    rand_secret(key->secret, sizeof key->secret);
    name_of(key->secret, key->name);
}

/* A key far in the future comes from a wrong clock, and would live too long. */
static bool is_valid(const struct ticket_keys *k, const struct ticket_key *key,
                     uint64_t now_s)
{
    uint32_t lifetime_s =
        key->lifetime_s < k->lifetime_s ? key->lifetime_s : k->lifetime_s;
    uint64_t period_s = period_of(lifetime_s);
    return lifetime_s > 0 && key->start_s <= now_s + 2 * period_s &&
           now_s < key->start_s + period_s + lifetime_s;
}

/* The order in which all nodes prefer keys: the oldest is known best. */
static bool precedes(const struct ticket_key *a, const struct ticket_key *b)
{
    return a->start_s != b->start_s
               ? a->start_s < b->start_s
               : memcmp(a->name, b->name, sizeof a->name) < 0;
}

/* ---- the set; the caller holds the lock */

static const struct ticket_key *find_name(const struct ticket_keys *k,
                                          const uint8_t *name)
{
    for (size_t i = 0; i < k->count; i++) {
        if (memcmp(k->keys[i].name, name, TICKET_KEY_NAME_SIZE) == 0) {
            return &k->keys[i];
        }
    }
    return NULL;
}

/* The key that encrypts at this time, or NULL. */
static const struct ticket_key *find_current(const struct ticket_keys *k,
                                             uint64_t at_s)
{
    const struct ticket_key *best = NULL;
    for (size_t i = 0; i < k->count; i++) {
        const struct ticket_key *key = &k->keys[i];
        if (key->lifetime_s >= k->lifetime_s && key->start_s <= at_s &&
            at_s < key->start_s + period_of(k->lifetime_s) &&
            (best == NULL || precedes(key, best))) {
            best = key;
        }
    }
    return best;
}

static void erase(struct ticket_keys *k, size_t i)
{
    k->count--;
    k->keys[i] = k->keys[k->count];
    explicit_bzero(&k->keys[k->count], sizeof k->keys[0]);
    k->version++;
}

static void erase_invalid(struct ticket_keys *k, uint64_t now_s)
{
    for (size_t i = k->count; i > 0; i--) {
        if (!is_valid(k, &k->keys[i - 1], now_s)) {
            erase(k, i - 1);
        }
    }
}

static void erase_oldest(struct ticket_keys *k)
{
    size_t oldest = 0;
    for (size_t i = 1; i < k->count; i++) {
        oldest = precedes(&k->keys[i], &k->keys[oldest]) ? i : oldest;
    }
    erase(k, oldest);
}

static const struct ticket_key *ensure_current(struct ticket_keys *k,
                                               uint64_t at_s)
{
    assert(k->lifetime_s > 0);
    const struct ticket_key *current = find_current(k, at_s);
    if (current != NULL) {
        return current;
    }
    if (k->count == TICKET_KEYS_MAX) {
        erase_oldest(k);
    }
    struct ticket_key *key = &k->keys[k->count++];
    generate(key, at_s, k->lifetime_s);
    k->version++;
    return key;
}

/* ---- the interface */

struct ticket_keys *ticket_keys_create(void)
{
    struct ticket_keys *k = mem_zalloc(1, sizeof *k);
    (void)pthread_mutex_init(&k->lock, NULL);
    return k;
}

void ticket_keys_set_lifetime(struct ticket_keys *k, uint32_t lifetime_s,
                              uint64_t now_s)
{
    assert(lifetime_s <= TICKET_LIFETIME_MAX_S);
    (void)pthread_mutex_lock(&k->lock);
    k->lifetime_s = lifetime_s;
    erase_invalid(k, now_s);
    (void)pthread_mutex_unlock(&k->lock);
}

void ticket_keys_rotate(struct ticket_keys *k, uint64_t now_s)
{
    (void)pthread_mutex_lock(&k->lock);
    erase_invalid(k, now_s);
    if (k->lifetime_s > 0) {
        uint64_t period_s = period_of(k->lifetime_s);
        /* The periods of keys from different nodes may overlap. */
        for (uint64_t at_s = now_s; at_s <= now_s + (period_s + 1) / 2;) {
            at_s = ensure_current(k, at_s)->start_s + period_s;
        }
    }
    (void)pthread_mutex_unlock(&k->lock);
}

uint64_t ticket_keys_version(struct ticket_keys *k)
{
    (void)pthread_mutex_lock(&k->lock);
    uint64_t version = k->version;
    (void)pthread_mutex_unlock(&k->lock);
    return version;
}

void ticket_keys_current(struct ticket_keys *k, uint64_t now_s,
                         struct ticket_key *out)
{
    (void)pthread_mutex_lock(&k->lock);
    if (k->lifetime_s > 0) {
        *out = *ensure_current(k, now_s);
    } else {
        generate(out, now_s, 0);
    }
    (void)pthread_mutex_unlock(&k->lock);
}

bool ticket_keys_find(struct ticket_keys *k, const uint8_t *name,
                      uint64_t now_s, struct ticket_key *out)
{
    (void)pthread_mutex_lock(&k->lock);
    const struct ticket_key *key = find_name(k, name);
    bool found = key != NULL && is_valid(k, key, now_s);
    if (found) {
        *out = *key;
    }
    (void)pthread_mutex_unlock(&k->lock);
    return found;
}

size_t ticket_keys_encode(struct ticket_keys *k, uint8_t *out)
{
    (void)pthread_mutex_lock(&k->lock);
    uint8_t *p = bytes_put(out, bytes_str(MAGIC));
    p = bytes_put_u16(p, (uint16_t)k->count);
    for (size_t i = 0; i < k->count; i++) {
        const struct ticket_key *key = &k->keys[i];
        p = bytes_put_u64(p, key->start_s);
        p = bytes_put_u32(p, key->lifetime_s);
        p = bytes_put(p, bytes_of(key->name, sizeof key->name));
        p = bytes_put(p, bytes_of(key->secret, sizeof key->secret));
    }
    (void)pthread_mutex_unlock(&k->lock);
    return (size_t)(p - out);
}

bool ticket_keys_is_encoding(struct bytes in)
{
    return in.len >= MAGIC_SIZE && memcmp(in.p, MAGIC, MAGIC_SIZE) == 0;
}

static bool decode_key(struct reader *r, struct ticket_key *key)
{
    key->start_s = reader_u64(r);
    key->lifetime_s = reader_u32(r);
    struct bytes name = reader_bytes(r, sizeof key->name);
    struct bytes secret = reader_bytes(r, sizeof key->secret);
    if (r->failed) {
        return false;
    }
    (void)bytes_put(key->secret, secret);
    name_of(key->secret, key->name);
    return bytes_equal(name, bytes_of(key->name, sizeof key->name));
}

static void add(struct ticket_keys *k, const struct ticket_key *key,
                uint64_t now_s)
{
    (void)pthread_mutex_lock(&k->lock);
    if (k->count < TICKET_KEYS_MAX && is_valid(k, key, now_s) &&
        find_name(k, key->name) == NULL) {
        k->keys[k->count++] = *key;
        k->version++;
    }
    (void)pthread_mutex_unlock(&k->lock);
}

int ticket_keys_merge(struct ticket_keys *k, struct bytes in, uint64_t now_s)
{
    struct reader r = reader_of(in);
    (void)reader_bytes(&r, MAGIC_SIZE);
    uint16_t count = reader_u16(&r);
    bool intact =
        ticket_keys_is_encoding(in) && !r.failed && count <= TICKET_KEYS_MAX;
    struct ticket_key key;
    for (uint16_t i = 0; intact && i < count; i++) {
        intact = decode_key(&r, &key);
        if (intact) {
            add(k, &key, now_s);
        }
    }
    explicit_bzero(&key, sizeof key);
    return intact ? 0 : ERR_CORRUPT;
}

void ticket_keys_destroy(struct ticket_keys *k)
{
    if (k != NULL) {
        (void)pthread_mutex_destroy(&k->lock);
        explicit_bzero(k->keys, sizeof k->keys);
        mem_free(k);
    }
}
