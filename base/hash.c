#include "base/hash.h"

#include "base/rand.h"

#include <endian.h>
#include <pthread.h>
#include <string.h>

#if defined(__x86_64__)
#include <nmmintrin.h>
#endif

__extension__ typedef unsigned __int128 u128;

/* Three lanes' constants and one for the end; any odd numbers with about as
 * many ones as zeros do. These are the fixed ones of hash_stable(). */
struct hash_key {
    uint64_t seed;
    uint64_t k[4];
};

static const struct hash_key stable_key = {
    .seed = 0,
    .k = {0xb7e151628aed2a6bu, 0x9d839c1b5a6ed3c5u, 0xc90fdaa22168c235u,
          0xd1b54a32d192ed03u},
};

static struct hash_key process_key = {
    .seed = 0,
    .k = {0xb7e151628aed2a6bu, 0x9d839c1b5a6ed3c5u, 0xc90fdaa22168c235u,
          0xd1b54a32d192ed03u},
};

static void draw_key(void)
{
    rand_secret(&process_key, sizeof process_key);
}

void hash_init(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, draw_key);
}

static inline uint64_t read_u64(const uint8_t *p)
{
    uint64_t v = 0;
    memcpy(&v, p, sizeof v);
    return le64toh(v);
}

static inline uint64_t read_u32(const uint8_t *p)
{
    uint32_t v = 0;
    memcpy(&v, p, sizeof v);
    return le32toh(v);
}

/* The 128-bit product folded to 64 bits: every bit of the result depends on
 * every bit of both factors. */
static inline uint64_t fold(uint64_t a, uint64_t b)
{
    u128 product = (u128)a * b;
    return (uint64_t)product ^ (uint64_t)(product >> 64);
}

static inline uint64_t finish(const struct hash_key *key, uint64_t state,
                              uint64_t a, uint64_t b, size_t len)
{
    uint64_t x = fold(a ^ key->k[1], b ^ state);
    return fold(x ^ key->k[0] ^ len, key->k[3] ^ state);
}

/* More than 16 bytes: 48 at a time in three independent lanes, then 16 at a
 * time; the last 16 bytes (perhaps read twice) go into finish(). */
static uint64_t hash_long(const struct hash_key *key, uint64_t state,
                          const uint8_t *p, size_t len)
{
    size_t left = len;
    if (left > 48) {
        uint64_t lane1 = state;
        uint64_t lane2 = state;
        do {
            state = fold(read_u64(p) ^ key->k[1], read_u64(p + 8) ^ state);
            lane1 =
                fold(read_u64(p + 16) ^ key->k[2], read_u64(p + 24) ^ lane1);
            lane2 =
                fold(read_u64(p + 32) ^ key->k[3], read_u64(p + 40) ^ lane2);
            p += 48;
            left -= 48;
        } while (left > 48);
        state ^= lane1 ^ lane2;
    }
    while (left > 16) {
        state = fold(read_u64(p) ^ key->k[2], read_u64(p + 8) ^ state);
        p += 16;
        left -= 16;
    }
    const uint8_t *tail = p + left - 16;
    return finish(key, state, read_u64(tail), read_u64(tail + 8), len);
}

static inline uint64_t hash_keyed(const struct hash_key *key, uint64_t seed,
                                  const uint8_t *p, size_t len)
{
    uint64_t state = key->seed ^ fold(seed ^ key->k[0], key->k[2]);
    if (len > 16) {
        return hash_long(key, state, p, len);
    }
    uint64_t a = 0;
    uint64_t b = 0;
    if (len >= 8) {
        a = read_u64(p);
        b = read_u64(p + len - 8);
    } else if (len >= 4) {
        a = read_u32(p);
        b = read_u32(p + len - 4);
    } else if (len > 0) {
        a = (uint64_t)p[0] << 16 | (uint64_t)p[len >> 1] << 8 | p[len - 1];
    }
    return finish(key, state, a, b, len);
}

uint64_t hash_bytes(const void *p, size_t len)
{
    return hash_keyed(&process_key, 0, p, len);
}

uint64_t hash_stable(uint64_t seed, const void *p, size_t len)
{
    return hash_keyed(&stable_key, seed, p, len);
}

/* ---- CRC-32C */

#define CRC32C_POLYNOMIAL 0x82f63b78u /* reflected 0x1edc6f41 */

/* Slicing by eight: row k is the effect of a byte k places further on. */
static uint32_t crc_rows[8][256];

static void crc_fill(void)
{
    for (uint32_t i = 0; i < 256; i++) {
        uint32_t crc = i;
        for (int bit = 0; bit < 8; bit++) {
            crc = (crc >> 1) ^ ((crc & 1) != 0 ? CRC32C_POLYNOMIAL : 0);
        }
        crc_rows[0][i] = crc;
    }
    for (uint32_t i = 0; i < 256; i++) {
        for (int row = 1; row < 8; row++) {
            uint32_t crc = crc_rows[row - 1][i];
            crc_rows[row][i] = (crc >> 8) ^ crc_rows[0][crc & 255];
        }
    }
}

uint32_t hash_crc32c_portable(uint32_t crc, const void *p, size_t len)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, crc_fill);
    const uint8_t *at = p;
    crc = ~crc;
    while (len >= 8) {
        uint64_t x = read_u64(at) ^ crc;
        crc = 0;
        for (unsigned i = 0; i < 8; i++) {
            crc ^= crc_rows[7 - i][(x >> (8 * i)) & 255];
        }
        at += 8;
        len -= 8;
    }
    for (size_t i = 0; i < len; i++) {
        crc = (crc >> 8) ^ crc_rows[0][(crc ^ at[i]) & 255];
    }
    return ~crc;
}

#if defined(__x86_64__)

/* The instruction has a latency of three cycles, so three stripes are summed
 * at a time. Three of this size fit the data of a journal's sector. */
#define CRC_STRIPE_BYTES ((size_t)160)

/* Row k: what byte k of the state becomes after a stripe of zeros. */
static uint32_t crc_skip_rows[4][256];

__attribute__((target("sse4.2"))) static void crc_fill_skip_rows(void)
{
    for (unsigned row = 0; row < 4; row++) {
        for (uint64_t byte = 0; byte < 256; byte++) {
            uint64_t state = byte << (8 * row);
            for (size_t at = 0; at < CRC_STRIPE_BYTES; at += 8) {
                state = _mm_crc32_u64(state, 0);
            }
            crc_skip_rows[row][byte] = (uint32_t)state;
        }
    }
}

static uint64_t crc_skip_stripe(uint64_t state)
{
    return crc_skip_rows[0][state & 255] ^ crc_skip_rows[1][state >> 8 & 255] ^
           crc_skip_rows[2][state >> 16 & 255] ^
           crc_skip_rows[3][state >> 24 & 255];
}

/* Advances `state` over `blocks` blocks of three stripes. */
__attribute__((target("sse4.2"))) static uint64_t
crc_striped(uint64_t state, const uint8_t *p, size_t blocks)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, crc_fill_skip_rows);
    for (; blocks > 0; blocks--, p += 3 * CRC_STRIPE_BYTES) {
        uint64_t second = 0;
        uint64_t third = 0;
        for (const uint8_t *at = p; at < p + CRC_STRIPE_BYTES; at += 8) {
            state = _mm_crc32_u64(state, read_u64(at));
            second = _mm_crc32_u64(second, read_u64(at + CRC_STRIPE_BYTES));
            third = _mm_crc32_u64(third, read_u64(at + 2 * CRC_STRIPE_BYTES));
        }
        state = crc_skip_stripe(crc_skip_stripe(state) ^ second) ^ third;
    }
    return state;
}

__attribute__((target("sse4.2"))) static uint32_t
crc_sse42(uint32_t crc, const uint8_t *p, size_t len)
{
    uint64_t state = ~crc;
    size_t blocks = len / (3 * CRC_STRIPE_BYTES);
    if (blocks > 0) {
        state = crc_striped(state, p, blocks);
        p += blocks * 3 * CRC_STRIPE_BYTES;
        len %= 3 * CRC_STRIPE_BYTES;
    }
    while (len >= 8) {
        state = _mm_crc32_u64(state, read_u64(p));
        p += 8;
        len -= 8;
    }
    uint32_t rest = (uint32_t)state;
    for (size_t i = 0; i < len; i++) {
        rest = _mm_crc32_u8(rest, p[i]);
    }
    return ~rest;
}

uint32_t hash_crc32c(uint32_t crc, const void *p, size_t len)
{
    if (__builtin_cpu_supports("sse4.2")) {
        return crc_sse42(crc, p, len);
    }
    return hash_crc32c_portable(crc, p, len);
}

#else

uint32_t hash_crc32c(uint32_t crc, const void *p, size_t len)
{
    return hash_crc32c_portable(crc, p, len);
}

#endif
