/* Round trips, and the time to reach a majority. */
#include "cluster/core/distance.h"

#include <criterion/criterion.h>

#define THREE 0x0eu
#define FIVE  0x3eu

static struct distance d;

Test(distance, one_prompt_probe_outweighs_the_delayed_ones)
{
    cr_assert_eq(distance_to(&d, 2), 0);
    distance_note(&d, 2, 1000, 1003);
    for (unsigned i = 1; i < DISTANCE_SAMPLES; i++) {
        distance_note(&d, 2, 1000, 1400);
        cr_assert_eq(distance_to(&d, 2), 3);
    }
    distance_note(&d, 2, 1000, 1410);
    cr_assert_eq(distance_to(&d, 2), 400);
}

Test(distance, a_reply_from_the_future_is_ignored)
{
    distance_note(&d, 2, 2000, 1000);
    cr_assert_eq(distance_to_majority(&d, THREE, 1, 1000), DISTANCE_UNKNOWN);
}

Test(distance, the_nearest_majority_counts)
{
    const uint64_t round_trips[] = {[2] = 300, [3] = 10, [4] = 70, [5] = 40};
    for (uint64_t id = 2; id <= 5; id++) {
        distance_note(&d, id, 1000 - round_trips[id], 1000);
    }
    cr_assert_eq(distance_to_majority(&d, CLUSTER_NODE_BIT(1), 1, 1000), 0);
    cr_assert_eq(distance_to_majority(&d, THREE, 1, 1000), 10);
    cr_assert_eq(distance_to_majority(&d, FIVE, 1, 1000), 40);
    cr_assert_eq(distance_to_majority(&d, FIVE, 1, 1001 + DISTANCE_FRESH_MS),
                 DISTANCE_UNKNOWN);
}

Test(distance, far_needs_both_the_threshold_and_the_factor)
{
    cr_assert(distance_is_far(101, 33));
    cr_assert_not(distance_is_far(100, 1));
    cr_assert_not(distance_is_far(300, 100));
    cr_assert_not(distance_is_far(DISTANCE_UNKNOWN, 1));
    cr_assert_not(distance_is_far(400, DISTANCE_UNKNOWN));
}
