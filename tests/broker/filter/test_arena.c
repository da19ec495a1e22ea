#include "base/rand.h"
#include "broker/filter/arena.h"

#include <criterion/criterion.h>
#include <string.h>

#define RECORDS 3000

struct record {
    uint32_t ref; /* 0: not in use */
    size_t size;
    void *at;
    uint8_t fill;
};

static void record_take(struct filter_arena *a, struct record *r, size_t size,
                        uint8_t fill)
{
    r->ref = filter_arena_take(a, size);
    r->size = size;
    r->fill = fill;
    r->at = filter_arena_at(a, r->ref);
    cr_assert_neq(r->ref, 0);
    cr_assert_eq((uintptr_t)r->at % 8, 0);
    memset(r->at, fill, size);
}

static void record_give(struct filter_arena *a, struct record *r)
{
    const uint8_t *p = filter_arena_at(a, r->ref);
    cr_assert_eq(p, r->at, "a record moved");
    for (size_t i = 0; i < r->size; i++) {
        cr_assert_eq(p[i], r->fill, "a record was written over");
    }
    filter_arena_give(a, r->ref);
    r->ref = 0;
}

static size_t random_size(struct rand *r)
{
    uint64_t bits = 1 + rand_below(r, 17);
    return 1 + (size_t)rand_below(r, UINT64_C(1) << bits);
}

Test(filter_arena, records_of_all_sizes_keep_their_place_and_content)
{
    static struct record records[RECORDS];
    struct filter_arena a = {0};
    struct rand r;
    rand_seed(&r, 1);
    for (unsigned step = 0; step < 30000; step++) {
        struct record *one = &records[rand_below(&r, RECORDS)];
        if (one->ref != 0) {
            record_give(&a, one);
        } else {
            size_t size = step % 50 == 0 ? random_size(&r)
                                         : 1 + (size_t)rand_below(&r, 200);
            record_take(&a, one, size, (uint8_t)step);
        }
    }
    for (size_t i = 0; i < RECORDS; i++) {
        if (records[i].ref != 0) {
            record_give(&a, &records[i]);
        }
    }
    filter_arena_close(&a);
}

Test(filter_arena, the_smallest_and_the_largest_record_fit)
{
    struct filter_arena a = {0};
    struct record small = {0};
    struct record large = {0};
    record_take(&a, &small, 1, 1);
    record_take(&a, &large, ARENA_RECORD_MAX, 2);
    record_give(&a, &small);
    record_give(&a, &large);
    filter_arena_close(&a);
}

Test(filter_arena, a_full_page_takes_records_again_once_it_has_room)
{
    static struct record records[RECORDS];
    struct filter_arena a = {0};
    for (size_t i = 0; i < RECORDS; i++) {
        record_take(&a, &records[i], 400, (uint8_t)i);
    }
    size_t pages = a.page_count;
    for (unsigned round = 0; round < 20; round++) {
        for (size_t i = round % 3; i < RECORDS; i += 3) {
            record_give(&a, &records[i]);
        }
        for (size_t i = round % 3; i < RECORDS; i += 3) {
            record_take(&a, &records[i], 400, (uint8_t)round);
        }
    }
    cr_assert_eq(a.page_count, pages);
    for (size_t i = 0; i < RECORDS; i++) {
        record_give(&a, &records[i]);
    }
    filter_arena_close(&a);
}

/* What is given back serves other sizes: the pages do not add up. */
Test(filter_arena, memory_is_used_again_for_another_size)
{
    static struct record records[RECORDS];
    struct filter_arena a = {0};
    size_t most = 0;
    for (size_t size = 8; size <= 512; size += 8) {
        for (size_t i = 0; i < RECORDS; i++) {
            record_take(&a, &records[i], size, (uint8_t)size);
        }
        size_t pages = a.page_count;
        for (size_t i = 0; i < RECORDS; i++) {
            record_give(&a, &records[i]);
        }
        most = RECORDS * size / ARENA_RECORD_MAX + 3;
        cr_assert_leq(pages, most + 1, "%zu pages for size %zu", pages, size);
    }
    filter_arena_close(&a);
}

Test(filter_arena, few_pages_stay_when_all_records_are_gone)
{
    static struct record records[RECORDS];
    struct filter_arena a = {0};
    for (size_t i = 0; i < RECORDS; i++) {
        record_take(&a, &records[i], 4096, (uint8_t)i);
    }
    cr_assert_gt(a.page_count, 90);
    for (size_t i = 0; i < RECORDS; i++) {
        record_give(&a, &records[i]);
    }
    size_t held = 0;
    for (size_t i = 1; i < a.page_count; i++) {
        held += a.memory[i] != NULL;
    }
    cr_assert_leq(held, 8);
    filter_arena_close(&a);
}
