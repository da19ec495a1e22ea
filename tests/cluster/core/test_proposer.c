#include "cluster/core/proposer.h"

#include "base/counter.h"
#include "base/error.h"

#include <criterion/criterion.h>

static uint64_t lost[8];
static size_t lost_n;

static void note_lost(void *ctx, uint64_t cookie)
{
    (void)ctx;
    lost[lost_n++] = cookie;
}

static int add(struct proposer *p, size_t len, uint64_t cookie)
{
    uint8_t payload[256] = {0};
    return proposer_add(p, bytes_of(payload, len), cookie, 0);
}

Test(proposer, takes_nothing_without_an_incarnation)
{
    struct proposer p;
    proposer_init(&p, 1000, 10);
    cr_assert_eq(add(&p, 1, 1), ERR_CLOSED);
    proposer_destroy(&p);
}

Test(proposer, numbers_begin_with_one_in_each_incarnation)
{
    struct proposer p;
    proposer_init(&p, 1000, 10);
    proposer_open(&p, 1);
    cr_assert_eq(add(&p, 1, 11), 0);
    cr_assert_eq(proposer_applied(&p, 1), 11);
    proposer_close(&p, note_lost, NULL);
    proposer_open(&p, 2);
    cr_assert_eq(add(&p, 1, 12), 0);
    cr_assert_eq(proposer_get(&p, 1)->cookie, 12);
    proposer_destroy(&p);
}

Test(proposer, is_full_by_count_and_by_bytes)
{
    struct proposer p;
    proposer_init(&p, 100, 3);
    proposer_open(&p, 1);
    cr_assert_eq(add(&p, 200, 1), 0, "the first is admitted at any size");
    cr_assert_eq(add(&p, 1, 2), ERR_FULL);
    cr_assert_eq(proposer_applied(&p, 1), 1);
    cr_assert_eq(add(&p, 10, 2), 0);
    cr_assert_eq(add(&p, 10, 3), 0);
    cr_assert_eq(add(&p, 10, 4), 0);
    cr_assert_eq(add(&p, 10, 5), ERR_FULL);
    cr_assert_eq(p.bytes, 30);
    proposer_destroy(&p);
}

Test(proposer, a_close_loses_what_was_not_applied_in_order)
{
    struct proposer p;
    proposer_init(&p, 1000, 10);
    proposer_open(&p, 1);
    for (uint64_t i = 1; i <= 4; i++) {
        (void)add(&p, 5, 100 + i);
    }
    (void)proposer_applied(&p, 1);
    lost_n = 0;
    proposer_close(&p, note_lost, NULL);
    cr_assert_eq(lost_n, 3);
    cr_assert_eq(lost[0], 102);
    cr_assert_eq(lost[2], 104);
    cr_assert_eq(p.bytes, 0);
    proposer_destroy(&p);
}

Test(proposer, goes_on_where_the_leader_wants)
{
    struct proposer p;
    proposer_init(&p, 1000, 100);
    proposer_open(&p, 1);
    for (uint64_t i = 1; i <= 10; i++) {
        (void)add(&p, 10, i);
    }
    cr_assert_eq(proposer_batch(&p, 35), 3);
    cr_assert_eq(proposer_batch(&p, 1), 1, "one at least");
    proposer_rewind(&p, 11);
    cr_assert_eq(proposer_batch(&p, 1000), 0);
    (void)proposer_applied(&p, 1);
    proposer_rewind(&p, 1);
    cr_assert_eq(p.cursor, 2, "what is applied is not sent again");
    cr_assert_eq(counter_sum(COUNTER_CLUSTER_REPROPOSED), 9);
    proposer_rewind(&p, 99);
    cr_assert_eq(p.cursor, 11);
    proposer_destroy(&p);
}

Test(intake, takes_the_next_number_only)
{
    static struct intake in;
    intake_set(&in, 4, 2, 10);
    cr_assert_eq(intake_judge(&in, 4, 2, 10), INTAKE_OLD);
    cr_assert_eq(intake_judge(&in, 4, 2, 12), INTAKE_GAP);
    cr_assert_eq(intake_judge(&in, 4, 2, 11), INTAKE_TAKE);
    intake_took(&in, 4, 11);
    cr_assert_eq(intake_judge(&in, 4, 2, 11), INTAKE_OLD);
    cr_assert_eq(intake_judge(&in, 4, 3, 12), INTAKE_OLD,
                 "another incarnation has no place yet");
}
