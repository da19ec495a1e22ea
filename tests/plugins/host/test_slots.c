#include "plugins/host/slots.h"

#include <criterion/criterion.h>

static struct slots s;
static int thing, other;

static void setup(void)
{
    slots_init(&s);
}

static void teardown(void)
{
    slots_close(&s);
}

TestSuite(slots, .init = setup, .fini = teardown);

Test(slots, a_thing_is_found_in_its_state_only)
{
    uint64_t n = slots_add(&s, &thing, 1);
    cr_assert_neq(n, 0);
    cr_assert_eq(slots_state(&s, n), 1);
    cr_assert_null(slots_move(&s, n, 2, 3));
    cr_assert_eq(slots_move(&s, n, 1, 2), &thing);
    cr_assert_null(slots_move(&s, n, 1, 3));
    cr_assert_eq(slots_move(&s, n, 2, 0), &thing);
    cr_assert_null(slots_move(&s, n, 2, 0));
    cr_assert_eq(slots_state(&s, n), 0);
}

Test(slots, a_number_that_was_given_back_finds_nothing)
{
    uint64_t first = slots_add(&s, &thing, 1);
    cr_assert_eq(slots_move(&s, first, 1, 0), &thing);
    uint64_t n = 0;
    do { /* until its place is used again */
        n = slots_add(&s, &other, 1);
        cr_assert_neq(n, first);
    } while ((n & (SLOTS_MAX - 1)) != (first & (SLOTS_MAX - 1)));
    cr_assert_null(slots_move(&s, first, 1, 0));
    cr_assert_eq(slots_state(&s, first), 0);
    cr_assert_eq(slots_move(&s, n, 1, 0), &other);
}

Test(slots, a_number_of_another_table_finds_nothing)
{
    struct slots t;
    slots_init(&t);
    uint64_t n = slots_add(&s, &thing, 1);
    uint64_t m = slots_add(&t, &other, 1);
    cr_assert_neq(n, m);
    cr_assert_null(slots_move(&t, n, 1, 0));
    cr_assert_null(slots_move(&s, m, 1, 0));
    slots_close(&t);
}

Test(slots, numbers_that_were_never_given_out_find_nothing)
{
    static const uint64_t numbers[] = {0, 1, 255, 65535, UINT64_MAX, 1u << 16};
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        cr_expect_null(slots_move(&s, numbers[i], 1, 2));
        cr_expect_eq(slots_state(&s, numbers[i]), 0);
    }
    cr_assert_null(slots_move(&s, 0, 0, 1));
}

Test(slots, a_full_table_takes_no_more_and_all_can_be_seen)
{
    unsigned added = 0;
    unsigned seen = 0;
    while (slots_add(&s, &thing, 1) != 0) {
        added++;
    }
    cr_assert_eq(added, SLOTS_MAX);
    for (size_t i = 0; i < SLOTS_MAX; i++) {
        uint64_t n = slots_at(&s, i);
        cr_assert_neq(n, 0);
        seen += slots_move(&s, n, 1, 0) == &thing ? 1 : 0;
        cr_assert_eq(slots_at(&s, i), 0);
    }
    cr_assert_eq(seen, added);
    cr_assert_neq(slots_add(&s, &thing, 1), 0);
}
