#include "base/rand.h"
#include "broker/filter/slots.h"

#include <criterion/criterion.h>
#include <stdlib.h>

static bool has(const struct filter_slots *s, uint32_t tag, uint32_t ref)
{
    struct slot_cursor c = filter_slots_home(s, tag);
    for (uint32_t found = slot_cursor_seek(&c, tag); found != 0;
         found = slot_cursor_next(&c, tag)) {
        if (found == ref) {
            return true;
        }
    }
    return false;
}

/* The tag of record `ref`; `few` makes many records share one. */
static uint32_t tag_of(uint32_t ref, uint32_t few)
{
    uint32_t x = few != 0 ? ref % few : ref;
    x *= 0x9E3779B1u;
    return x ^ x >> 15;
}

static void check_waves(uint32_t most, uint32_t few, uint64_t seed)
{
    struct filter_slots s;
    filter_slots_open(&s);
    bool *present = calloc(most + 1, sizeof *present);
    cr_assert_not_null(present);
    struct rand r;
    rand_seed(&r, seed);
    size_t count = 0;
    for (uint32_t step = 0; step < 8 * most; step++) {
        uint32_t ref = (uint32_t)(1 + rand_below(&r, most));
        bool grow = step / most % 2 == 0;
        cr_assert_eq(has(&s, tag_of(ref, few), ref), present[ref]);
        if (!present[ref] && grow) {
            filter_slots_add(&s, tag_of(ref, few), ref);
            present[ref] = true;
            count++;
        } else if (present[ref] && !grow) {
            filter_slots_remove(&s, tag_of(ref, few), ref);
            present[ref] = false;
            count--;
        }
        cr_assert_eq(s.used, count);
    }
    for (uint32_t ref = 1; ref <= most; ref++) {
        cr_assert_eq(has(&s, tag_of(ref, few), ref), present[ref]);
        if (present[ref]) {
            filter_slots_remove(&s, tag_of(ref, few), ref);
        }
    }
    cr_assert_eq(s.used, 0);
    filter_slots_close(&s);
    free(present);
}

Test(filter_slots, every_record_is_found_while_the_table_changes_its_size)
{
    check_waves(10, 0, 1);
    check_waves(300, 0, 2);
    check_waves(20000, 0, 3);
}

Test(filter_slots, equal_tags_are_told_apart)
{
    check_waves(200, 7, 4);
    check_waves(100, 1, 5);
}

/* Homes at the very end make runs that wrap around. */
Test(filter_slots, runs_wrap_around_the_end_while_the_table_moves)
{
    struct filter_slots s;
    filter_slots_open(&s);
    for (uint32_t ref = 1; ref <= 300; ref++) {
        filter_slots_add(&s, UINT32_MAX - ref % 3, ref);
        for (uint32_t old = 1; old <= ref; old++) {
            cr_assert(has(&s, UINT32_MAX - old % 3, old), "%u of %u", old, ref);
        }
    }
    for (uint32_t ref = 1; ref <= 300; ref++) {
        filter_slots_remove(&s, UINT32_MAX - ref % 3, ref);
        cr_assert_not(has(&s, UINT32_MAX - ref % 3, ref));
        for (uint32_t old = ref + 1; old <= 300; old++) {
            cr_assert(has(&s, UINT32_MAX - old % 3, old));
        }
    }
    filter_slots_close(&s);
}

Test(filter_slots, the_table_shrinks_with_its_content)
{
    struct filter_slots s;
    filter_slots_open(&s);
    for (uint32_t ref = 1; ref <= 10000; ref++) {
        filter_slots_add(&s, tag_of(ref, 0), ref);
    }
    cr_assert_geq(s.now.mask, 19999);
    for (uint32_t ref = 1; ref <= 10000; ref++) {
        filter_slots_remove(&s, tag_of(ref, 0), ref);
    }
    cr_assert_lt(s.now.mask, 64);
    filter_slots_close(&s);
}
