#include "cluster/core/store_report.h"

#include <criterion/criterion.h>

#define VOTERS (CLUSTER_NODE_BIT(1) | CLUSTER_NODE_BIT(2) | CLUSTER_NODE_BIT(3))

Test(store_report, one_filled_disk_does_not_shrink_the_cluster)
{
    struct store_report r[CLUSTER_NODES_MAX + 1] = {[1] = {.usable = 900},
                                                    [2] = {.usable = 1},
                                                    [3] = {.usable = 700},
                                                    [4] = {.usable = 800}};
    cr_assert_eq(store_summarize(r, VOTERS, VOTERS).usable_min, 700);
    r[3].usable = 5;
    cr_assert_eq(store_summarize(r, VOTERS, VOTERS).usable_min, 5);
    cr_assert_eq(store_summarize(r, CLUSTER_NODE_BIT(1), VOTERS).usable_min,
                 900);
}

Test(store_report, the_space_is_unknown_until_a_majority_has_reported)
{
    struct store_report r[CLUSTER_NODES_MAX + 1] = {[1] = {.usable = 900}};
    cr_assert_eq(store_summarize(r, VOTERS, VOTERS).usable_min, 0);
    r[3].usable = 950;
    cr_assert_eq(store_summarize(r, VOTERS, VOTERS).usable_min, 900);
}

Test(store_report, a_silent_voter_proves_no_space)
{
    struct store_report r[CLUSTER_NODES_MAX + 1] = {[1] = {.usable = 900},
                                                    [2] = {.usable = 1}};
    struct cluster_stores s = store_summarize(r, VOTERS, VOTERS);
    cr_assert_eq(s.usable_min, 1);
    r[3].usable = 700;
    s = store_summarize(r, VOTERS, VOTERS);
    cr_assert_eq(s.usable_min, 700);
    s = store_summarize(r, VOTERS, VOTERS & ~CLUSTER_NODE_BIT(3));
    cr_assert_eq(s.usable_min, 1);
}

Test(store_report, one_of_two_voters_is_no_majority)
{
    const struct store_report r[CLUSTER_NODES_MAX + 1] = {[1] = {.usable = 900},
                                                          [2] = {.usable = 1}};
    struct cluster_stores s =
        store_summarize(r, VOTERS & ~CLUSTER_NODE_BIT(3), VOTERS);
    cr_assert_eq(s.usable_min, 1);
}

Test(store_report, the_voter_with_the_emptiest_pages_counts)
{
    const struct store_report r[CLUSTER_NODES_MAX + 1] = {
        [1] = {.page_percent = 145},
        [2] = {.page_percent = 290},
        [4] = {.page_percent = 400, .snapshot_no_space = true}};
    struct cluster_stores s = store_summarize(r, VOTERS, VOTERS);
    cr_assert_eq(s.page_percent, 290);
    cr_assert_eq(s.snapshot_no_space, CLUSTER_NODE_BIT(4));
    cr_assert_eq(s.snapshot_paused, 0);
}

Test(store_report, a_report_survives_encoding_and_must_be_whole)
{
    const struct store_report sent = {.usable = UINT64_C(1) << 40,
                                      .page_percent = 290,
                                      .snapshot_paused = true};
    struct buf b = {0};
    store_report_encode(&sent, &b);
    struct reader in = reader_of(buf_bytes(&b));
    struct store_report got;
    store_report_decode(&got, &in);
    cr_assert(got.usable == sent.usable && got.page_percent == 290);
    cr_assert(got.snapshot_paused && !got.snapshot_no_space);
    cr_assert_not(got.snapshot_ready);
    store_report_decode(&got, &in);
    cr_assert(in.failed);
    buf_close(&b);
}
