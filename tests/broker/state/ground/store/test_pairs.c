#include "base/rand.h"
#include "broker/state/ground/store/pairs.h"

#include <criterion/criterion.h>

static void check_order(const struct pairs *s)
{
    struct pair last = {0};
    size_t n = 0;
    const struct pair *p = NULL;
    for (struct pairs_pos pos = {0}; (p = pairs_at(s, pos)) != NULL;
         pos = pairs_next(s, pos)) {
        cr_assert(pair_before(last, *p));
        last = *p;
        n++;
    }
    cr_assert_eq(n, s->count);
}

Test(pairs, an_empty_set_has_no_first_and_no_last)
{
    struct pairs s = {0};
    cr_assert_null(pairs_first(&s));
    cr_assert_null(pairs_last(&s));
    cr_assert_null(pairs_at(&s, pairs_seek(&s, (struct pair){1, 1})));
    cr_assert(!pairs_remove(&s, (struct pair){1, 1}));
    pairs_close(&s);
}

Test(pairs, the_first_number_counts_before_the_second)
{
    struct pairs s = {0};
    pairs_add(&s, (struct pair){2, 1});
    pairs_add(&s, (struct pair){1, 9});
    pairs_add(&s, (struct pair){1, 3});
    cr_assert_eq(pairs_first(&s)->low, 3);
    cr_assert_eq(pairs_at(&s, pairs_seek(&s, (struct pair){1, 4}))->low, 9);
    cr_assert_eq(pairs_at(&s, pairs_seek(&s, (struct pair){1, 10}))->high, 2);
    cr_assert_eq(pairs_last(&s)->high, 2);
    pairs_close(&s);
}

Test(pairs, adding_in_order_leaves_no_room_unused)
{
    struct pairs s = {0};
    for (uint64_t i = 1; i <= 51200; i++) {
        pairs_add(&s, (struct pair){i, i});
    }
    check_order(&s);
    cr_assert_eq(s.block_count, 100);
    for (uint64_t i = 1; i <= 51200; i++) {
        cr_assert_eq(pairs_first(&s)->low, i);
        cr_assert(pairs_remove(&s, (struct pair){i, i}));
    }
    cr_assert_eq(s.block_count, 0);
    pairs_close(&s);
}

#define VALUES 6000u

Test(pairs, those_between_two_are_counted)
{
    struct pairs s = {0};
    cr_assert_eq(pairs_between(&s, (struct pair){0}, PAIR_LAST), 0);
    for (uint64_t i = 0; i < 3000; i++) {
        pairs_add(&s, (struct pair){i * 2, 7});
    }
    cr_assert_eq(pairs_between(&s, (struct pair){0}, PAIR_LAST), 3000);
    cr_assert_eq(
        pairs_between(&s, (struct pair){100, 0}, (struct pair){3100, 0}), 1500);
    cr_assert_eq(
        pairs_between(&s, (struct pair){100, 8}, (struct pair){103, 0}), 1);
    cr_assert_eq(pairs_between(&s, (struct pair){9, 0}, (struct pair){9, 0}),
                 0);
    cr_assert_eq(pairs_between(&s, (struct pair){10, 0}, (struct pair){9, 0}),
                 0);
    pairs_close(&s);
}

Test(pairs, random_additions_and_removals_agree_with_a_model)
{
    static bool in[VALUES];
    struct pairs s = {0};
    struct rand rnd;
    rand_seed(&rnd, 42);
    for (size_t step = 0; step < 200000; step++) {
        uint64_t i = rand_below(&rnd, VALUES);
        const struct pair p = {1 + i / 50, i % 50};
        bool grow = step / 40000 % 2 == 0;
        if (in[i] && (!grow || rand_below(&rnd, 4) == 0)) {
            pairs_prefetch(&s, p);
            cr_assert(pairs_remove(&s, p));
            in[i] = false;
        } else if (!in[i] && (grow || rand_below(&rnd, 4) == 0)) {
            cr_assert(!pairs_remove(&s, p));
            pairs_add(&s, p);
            in[i] = true;
        }
        if (step % 5000 == 0) {
            check_order(&s);
        }
        uint64_t next = rand_below(&rnd, VALUES);
        const struct pair *found = pairs_at(
            &s, pairs_seek(&s, (struct pair){1 + next / 50, next % 50}));
        while (next < VALUES && !in[next]) {
            next++;
        }
        cr_assert(next == VALUES ? found == NULL
                                 : found->high == 1 + next / 50 &&
                                       found->low == next % 50);
    }
    pairs_close(&s);
}
