#include "broker/state/ground/store/position_index.h"

#include "base/hash.h"

#include <criterion/criterion.h>

/* Entry n is at the position start + n * stride. */
struct sequence {
    struct position_index index;
    uint32_t start, stride;
    uint64_t hash_mask;
    uint32_t oldest, next;
};

static uint32_t position_of(const struct sequence *s, uint32_t n)
{
    return s->start + n * s->stride;
}

static uint64_t hash_of(const struct sequence *s, uint32_t n)
{
    return hash_stable(1, &n, sizeof n) & s->hash_mask;
}

static bool is_at(const void *ctx, uint32_t position)
{
    return *(const uint32_t *)ctx == position;
}

static bool contains(const struct sequence *s, uint32_t n)
{
    uint32_t position = position_of(s, n);
    return position_index_contains(&s->index, hash_of(s, n), is_at, &position);
}

static void expire_to(struct sequence *s, uint32_t kept)
{
    while (s->next - s->oldest > kept) {
        position_index_expire(&s->index, position_of(s, ++s->oldest), 1);
    }
}

/* Adds `count` entries, and keeps the last `kept`. */
static void slide(struct sequence *s, uint32_t count, uint32_t kept)
{
    for (uint32_t i = 0; i < count; i++, s->next++) {
        expire_to(s, kept - 1);
        position_index_add(&s->index, hash_of(s, s->next),
                           position_of(s, s->next));
    }
    unsigned wrong = 0;
    for (uint32_t n = s->oldest > 100 ? s->oldest - 100 : 0; n < s->next; n++) {
        wrong += contains(s, n) != (n >= s->oldest);
    }
    cr_assert_eq(wrong, 0);
}

static uint64_t bytes_of_index(const struct sequence *s)
{
    uint64_t buckets = 0;
    for (unsigned i = 0; i < POSITION_INDEX_SHARDS; i++) {
        buckets += s->index.shards[i].size;
    }
    return buckets * 64;
}

Test(position_index, memory_follows_the_live_entries)
{
    struct sequence s = {.stride = 1, .hash_mask = UINT64_MAX};
    for (unsigned round = 0; round < 5; round++) {
        slide(&s, 100000, 100000);
        cr_assert_leq(bytes_of_index(&s), UINT64_C(22) * 100000);
    }
    slide(&s, 1, 1000);
    cr_assert_leq(bytes_of_index(&s), 200000);
    expire_to(&s, 0);
    cr_assert_eq(bytes_of_index(&s), 0);
    slide(&s, 10, 10);
    position_index_close(&s.index);
}

Test(position_index, positions_wrap_many_times)
{
    struct sequence s = {
        .start = UINT32_MAX - 5, .stride = 1U << 20, .hash_mask = UINT64_MAX};
    for (unsigned round = 0; round < 50; round++) {
        slide(&s, 1000, round % 2 == 0 ? 3000 : 200);
    }
    position_index_close(&s.index);
}

Test(position_index, crowded_shards_and_equal_hashes)
{
    const uint64_t masks[] = {UINT32_MAX, UINT64_C(3) << 30, 0};
    for (size_t i = 0; i < sizeof masks / sizeof masks[0]; i++) {
        struct sequence s = {.stride = 3, .hash_mask = masks[i]};
        for (unsigned round = 0; round < 10; round++) {
            slide(&s, 150, 300);
        }
        position_index_close(&s.index);
    }
}
