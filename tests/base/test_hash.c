#include "base/hash.h"
#include "base/rand.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static int compare(const void *a, const void *b)
{
    const uint64_t *x = a;
    const uint64_t *y = b;
    return *x < *y ? -1 : *x > *y;
}

static size_t duplicates(uint64_t *v, size_t n)
{
    qsort(v, n, sizeof *v, compare);
    size_t found = 0;
    for (size_t i = 1; i < n; i++) {
        found += v[i] == v[i - 1] ? 1 : 0;
    }
    return found;
}

Test(hash, the_process_key_changes_the_hash_once)
{
    uint64_t before = hash_bytes("topic", 5);
    hash_init();
    uint64_t keyed = hash_bytes("topic", 5);
    hash_init();
    cr_assert_neq(keyed, before);
    cr_assert_eq(keyed, hash_bytes("topic", 5));
}

/* The values are on disk and between nodes: they must never change. */
Test(hash, the_stable_hash_is_the_same_for_ever)
{
    char text[200];
    for (size_t i = 0; i < sizeof text; i++) {
        text[i] = (char)(i * 7);
    }
    hash_init();
    const struct {
        size_t len;
        uint64_t want;
    } known[] = {
        {0, 0x8059c95b2f5904c4u},   {1, 0xefcb16ddf2bf3d57u},
        {3, 0x5dd500df4a08b133u},   {4, 0xca5b084b2c74cfb5u},
        {7, 0xfc1032c502680fbcu},   {8, 0xd3c81384bbf9d2f1u},
        {15, 0xa46ac1dbd297e95bu},  {16, 0x1fa6cb0d215874e7u},
        {17, 0x491600a272f73f51u},  {31, 0x3685d8d6936b8000u},
        {32, 0x57db539a2a8ec9dau},  {33, 0x04202ded8e7e16b5u},
        {48, 0xeb6bbe8354a74840u},  {49, 0x85800427fa4d1201u},
        {96, 0xddd63f9546f8f7f9u},  {97, 0xa2517ef8384c48edu},
        {144, 0xaac7bf6003d74ff5u}, {145, 0x6a998ba5d700ec7au},
        {200, 0x6e0850aeaeb6314du},
    };
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        cr_assert_eq(hash_stable(1, text, known[i].len), known[i].want,
                     "length %zu", known[i].len);
    }
}

Test(hash, the_length_counts)
{
    char zeros[100] = {0};
    uint64_t seen[101];
    for (size_t len = 0; len <= 100; len++) {
        seen[len] = hash_bytes(zeros, len);
    }
    cr_assert_eq(duplicates(seen, 101), 0);
}

Test(hash, the_address_does_not_count)
{
    char room[128];
    for (size_t shift = 0; shift < 16; shift++) {
        memset(room, 'a', sizeof room);
        memcpy(room + shift,
               "a longer text of more than 48 bytes, for all "
               "of the paths there are",
               67);
        for (size_t len = 0; len < 67; len++) {
            cr_assert_eq(hash_stable(3, room + shift, len),
                         hash_stable(3,
                                     "a longer text of more than 48 bytes, "
                                     "for all of the paths there are",
                                     len));
        }
    }
}

Test(hash, every_bit_of_every_byte_turns_half_of_the_hash)
{
    hash_init();
    struct rand rnd;
    rand_seed(&rnd, 5);
    for (size_t len = 1; len <= 130; len++) {
        uint8_t text[130];
        for (size_t bit = 0; bit < len * 8; bit++) {
            unsigned turned = 0;
            for (int round = 0; round < 8; round++) {
                for (size_t i = 0; i < len; i++) {
                    text[i] = (uint8_t)rand_u64(&rnd);
                }
                uint64_t a = hash_bytes(text, len);
                text[bit / 8] ^= (uint8_t)(1u << (bit % 8));
                uint64_t b = hash_bytes(text, len);
                turned += (unsigned)__builtin_popcountll(a ^ b);
            }
            /* 512 tries, 256 expected, deviation 11.3 */
            cr_assert_gt(turned, 180, "len %zu bit %zu", len, bit);
            cr_assert_lt(turned, 332, "len %zu bit %zu", len, bit);
        }
    }
}

Test(hash, similar_topics_do_not_collide)
{
    enum { N = 200000 };
    uint64_t *full = malloc(N * sizeof *full);
    size_t low_hits = 0;
    static uint8_t buckets[1 << 20];
    for (unsigned i = 0; i < N; i++) {
        char topic[64];
        int len = snprintf(topic, sizeof topic, "site/%u/device/%u/temperature",
                           i % 100, i / 100);
        full[i] = hash_bytes(topic, (size_t)len);
        uint8_t *bucket = &buckets[full[i] & ((1u << 20) - 1)];
        low_hits += *bucket;
        *bucket = 1;
    }
    cr_assert_eq(duplicates(full, N), 0);
    /* N balls into 2^20 bins: N - m (1 - e^(-N/m)) = 17,9xx expected */
    cr_assert_gt(low_hits, 17000);
    cr_assert_lt(low_hits, 18800);
    free(full);
}

Test(hash, the_seed_of_the_stable_hash_counts)
{
    uint64_t seen[1000];
    for (uint64_t seed = 0; seed < 1000; seed++) {
        seen[seed] = hash_stable(seed, "abc", 3);
    }
    cr_assert_eq(duplicates(seen, 1000), 0);
}

Test(hash, the_mix_of_numbers_has_no_collisions)
{
    enum { N = 100000 };
    uint64_t *seen = malloc(N * sizeof *seen);
    for (uint64_t i = 0; i < N; i++) {
        seen[i] = hash_u64(i << 20);
    }
    cr_assert_eq(duplicates(seen, N), 0);
    free(seen);
}

/* RFC 3720 appendix B.4 */
Test(hash, crc32c_gives_the_published_values)
{
    uint8_t data[32] = {0};
    cr_assert_eq(hash_crc32c(0, data, 32), 0x8a9136aa);
    memset(data, 0xff, sizeof data);
    cr_assert_eq(hash_crc32c(0, data, 32), 0x62a8ab43);
    for (uint8_t i = 0; i < 32; i++) {
        data[i] = i;
    }
    cr_assert_eq(hash_crc32c(0, data, 32), 0x46dd794e);
    cr_assert_eq(hash_crc32c(0, "123456789", 9), 0xe3069283);
    cr_assert_eq(hash_crc32c(0, NULL, 0), 0);
}

Test(hash, crc32c_by_table_and_by_instruction_agree)
{
    struct rand rnd;
    rand_seed(&rnd, 9);
    uint8_t data[1500];
    for (size_t i = 0; i < sizeof data; i++) {
        data[i] = (uint8_t)rand_u64(&rnd);
    }
    for (size_t from = 0; from < 9; from++) {
        for (size_t len = 0; len + from <= sizeof data; len++) {
            uint32_t start = (uint32_t)rand_u64(&rnd);
            cr_assert_eq(hash_crc32c(start, data + from, len),
                         hash_crc32c_portable(start, data + from, len));
        }
    }
}

Test(hash, crc32c_can_be_continued)
{
    const char text[] = "the quick brown fox jumps over the lazy dog";
    uint32_t whole = hash_crc32c(0, text, sizeof text);
    for (size_t cut = 0; cut <= sizeof text; cut++) {
        uint32_t first = hash_crc32c(0, text, cut);
        cr_assert_eq(hash_crc32c(first, text + cut, sizeof text - cut), whole);
    }
}
