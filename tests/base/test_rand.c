#include "base/rand.h"

#include <criterion/criterion.h>
#include <string.h>

Test(rand, the_same_seed_gives_the_same_numbers)
{
    struct rand a;
    struct rand b;
    struct rand c;
    rand_seed(&a, 7);
    rand_seed(&b, 7);
    rand_seed(&c, 8);
    int same = 0;
    for (int i = 0; i < 100; i++) {
        uint64_t x = rand_u64(&a);
        cr_assert_eq(x, rand_u64(&b));
        same += x == rand_u64(&c) ? 1 : 0;
    }
    cr_assert_eq(same, 0);
}

Test(rand, it_is_xoshiro256_starstar)
{
    /* State 1, 2, 3, 4: the first numbers by the published definition. */
    struct rand r = {.s = {1, 2, 3, 4}};
    cr_assert_eq(rand_u64(&r), 11520);
    cr_assert_eq(rand_u64(&r), 0);
    cr_assert_eq(rand_u64(&r), 1509978240);
    cr_assert_eq(rand_u64(&r), 1215971899390074240);
}

Test(rand, below_stays_below_and_is_even)
{
    struct rand r;
    rand_seed(&r, 1);
    int seen[10] = {0};
    for (int i = 0; i < 100000; i++) {
        uint64_t x = rand_below(&r, 10);
        cr_assert_lt(x, 10);
        seen[x]++;
    }
    for (int i = 0; i < 10; i++) {
        cr_assert_gt(seen[i], 9500);
        cr_assert_lt(seen[i], 10500);
    }
    cr_assert_eq(rand_below(&r, 1), 0);
    cr_assert_lt(rand_below(&r, UINT64_MAX), UINT64_MAX);
}

Test(rand, secrets_fill_the_whole_buffer)
{
    unsigned char a[600] = {0};
    unsigned char b[600] = {0};
    rand_secret(a, sizeof a);
    rand_secret(b, sizeof b);
    cr_assert_neq(memcmp(a, b, sizeof a), 0);
    int zeros = 0;
    for (size_t i = 0; i < sizeof a; i++) {
        zeros += a[i] == 0 ? 1 : 0;
    }
    cr_assert_lt(zeros, 30);
    rand_secret(a, 0);
}
