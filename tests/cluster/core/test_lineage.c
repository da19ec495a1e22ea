#include "cluster/core/lineage.h"

#include <criterion/criterion.h>

/* Term t begins at index 10 * t. */
static struct lineage up_to_term(uint64_t last)
{
    struct lineage l = {.nonce = lineage_make_nonce(7, false)};
    for (uint64_t term = 1; term <= last; term++) {
        cr_assert(lineage_note(&l, term, 10 * term, bytes_str("first")));
        cr_assert_not(lineage_note(&l, term, 10 * term + 1, bytes_str("next")));
    }
    return l;
}

Test(lineage, only_an_upgraded_cluster_has_used_disks_without_its_nonce)
{
    uint64_t founded = lineage_make_nonce(0, false);
    uint64_t upgraded = lineage_make_nonce(0, true);
    cr_assert(lineage_excludes(founded, 0, true));
    cr_assert(lineage_excludes(upgraded, founded, false));
    cr_assert_not(lineage_excludes(founded, 0, false));
    cr_assert_not(lineage_excludes(upgraded, 0, true));
    cr_assert_not(lineage_excludes(founded, founded, true));
}

Test(lineage, a_node_that_lags_by_any_number_of_terms_is_no_fork)
{
    const uint64_t terms = (uint64_t)3 * LINEAGE_EPOCHS_MAX;
    struct lineage newest = up_to_term(terms);
    for (uint64_t term = 0; term <= terms; term++) {
        struct lineage old = up_to_term(term);
        cr_assert_not(lineage_forked(&old, 10 * term + 9, &newest, 10 * terms));
    }
}

Test(lineage, a_leader_that_began_before_an_applied_entry_is_a_fork)
{
    struct lineage old = up_to_term(2);
    struct lineage later = up_to_term(3);
    cr_assert(lineage_forked(&old, 30, &later, 30));
    cr_assert(lineage_forked(&later, 500, &old, 30));
}

Test(lineage, so_are_two_leaders_of_one_term_and_index)
{
    struct lineage a = up_to_term(3);
    struct lineage b = up_to_term(2);
    cr_assert(lineage_note(&b, 3, 30, bytes_str("another")));
    cr_assert(lineage_forked(&a, 30, &b, 30));
}

Test(lineage, decoding_refuses_a_short_input_and_too_many_epochs)
{
    struct lineage full = up_to_term(LINEAGE_EPOCHS_MAX);
    struct lineage got;
    struct buf b = {0};
    lineage_encode(&full, &b);
    for (size_t len = 1; len <= b.len; len++) {
        struct reader r = reader_of(bytes_of(b.data, len));
        lineage_decode(&got, &r);
        cr_assert_eq(reader_done(&r), len == b.len);
    }
    cr_assert_arr_eq(&got, &full, sizeof full);
    b.data[sizeof full.nonce]++;
    buf_add(&b, full.epochs, sizeof *full.epochs);
    struct reader r = reader_of(buf_bytes(&b));
    lineage_decode(&got, &r);
    cr_assert(r.failed);
    buf_close(&b);
}
