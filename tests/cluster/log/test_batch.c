#include "cluster/log/batch.h"

#include <criterion/criterion.h>

TestSuite(log_batch);

#define RECORDS_MAX 16u

/* A write that appends [first, first + n) with payloads of one byte. */
struct append {
    struct core_record records[RECORDS_MAX];
    struct core_write write;
};

static const struct core_write *append(struct append *a, uint64_t first,
                                       size_t n, uint64_t truncate_from)
{
    cr_assert(n <= RECORDS_MAX);
    for (size_t i = 0; i < n; i++) {
        a->records[i] = (struct core_record){
            .index = first + i, .term = 1, .payload = bytes_of("x", 1)};
    }
    a->write = (struct core_write){
        .records = a->records, .n = n, .truncate_from = truncate_from};
    return &a->write;
}

static void has(const struct log_batch *b, uint64_t first, size_t n)
{
    cr_assert_eq(b->commit.n, n);
    for (size_t i = 0; i < n; i++) {
        cr_assert_eq(b->commit.records[i].index, first + i);
    }
    cr_assert_eq(b->bytes, n);
}

Test(log_batch, appends_follow_each_other)
{
    struct log_batch b = {0};
    struct append one;
    struct append two;
    cr_assert(log_batch_add(&b, append(&one, 5, 3, 0)));
    cr_assert(log_batch_add(&b, append(&two, 8, 2, 0)));
    has(&b, 5, 5);
    cr_assert_eq(b.commit.truncate_from, 0);
    log_batch_close(&b);
}

Test(log_batch, a_gap_does_not_fit)
{
    struct log_batch b = {0};
    struct append one;
    struct append two;
    cr_assert(log_batch_add(&b, append(&one, 5, 3, 0)));
    cr_assert_not(log_batch_add(&b, append(&two, 9, 1, 0)));
    log_batch_clear(&b);
    cr_assert(log_batch_add(&b, append(&two, 9, 1, 0)));
    log_batch_close(&b);
}

Test(log_batch, the_last_vote_wins)
{
    struct log_batch b = {0};
    struct core_write one = {.vote_set = true, .term = 3, .voted_for = 1};
    struct core_write two = {.vote_set = true, .term = 4, .voted_for = 0};
    cr_assert(log_batch_add(&b, &one));
    cr_assert(log_batch_add(&b, &two));
    cr_assert(b.commit.vote_set);
    cr_assert_eq(b.commit.term, 4);
    cr_assert_eq(b.commit.voted_for, 0);
    log_batch_close(&b);
}

Test(log_batch, a_truncation_cuts_what_was_gathered)
{
    struct log_batch b = {0};
    struct append one;
    struct append two;
    cr_assert(log_batch_add(&b, append(&one, 5, 5, 0)));
    cr_assert(log_batch_add(&b, append(&two, 7, 1, 7)));
    has(&b, 5, 3);
    cr_assert_eq(b.commit.truncate_from, 0, "7 and up were never on disk");
    log_batch_close(&b);
}

Test(log_batch, a_truncation_below_what_was_gathered_reaches_the_disk)
{
    struct log_batch b = {0};
    struct append one;
    struct append two;
    cr_assert(log_batch_add(&b, append(&one, 5, 5, 5)));
    cr_assert(log_batch_add(&b, append(&two, 3, 1, 3)));
    has(&b, 3, 1);
    cr_assert_eq(b.commit.truncate_from, 3);
    log_batch_close(&b);
}

Test(log_batch, a_later_truncation_does_not_undo_an_earlier_deeper_one)
{
    struct log_batch b = {0};
    struct append one;
    struct core_write cut = {.truncate_from = 6};
    cr_assert(log_batch_add(&b, append(&one, 4, 4, 4)));
    cr_assert(log_batch_add(&b, &cut));
    has(&b, 4, 2);
    cr_assert_eq(b.commit.truncate_from, 4);
    log_batch_close(&b);
}

Test(log_batch, a_wipe_forgets_what_was_gathered)
{
    struct log_batch b = {0};
    struct append one;
    struct append two;
    struct core_write wipe = {.wipe = true, .wipe_next = 101};
    struct core_write vote = {.vote_set = true, .term = 9};
    cr_assert(log_batch_add(&b, append(&one, 5, 5, 5)));
    cr_assert(log_batch_add(&b, &vote));
    cr_assert(log_batch_add(&b, &wipe));
    cr_assert(log_batch_add(&b, append(&two, 101, 2, 0)));
    has(&b, 101, 2);
    cr_assert(b.commit.wipe);
    cr_assert_eq(b.commit.wipe_next, 101);
    cr_assert_eq(b.commit.truncate_from, 0);
    cr_assert(b.commit.vote_set);
    log_batch_close(&b);
}

Test(log_batch, entries_behind_a_wipe_continue_at_its_end)
{
    struct log_batch b = {0};
    struct append one;
    struct core_write wipe = {.wipe = true, .wipe_next = 101};
    cr_assert(log_batch_add(&b, &wipe));
    cr_assert_not(log_batch_add(&b, append(&one, 103, 1, 0)));
    cr_assert_not(log_batch_add(&b, append(&one, 90, 1, 90)));
    log_batch_close(&b);
}

Test(log_batch, a_trim_is_not_followed_by_what_it_would_delete)
{
    struct log_batch b = {0};
    struct append one;
    struct core_write trim = {.trim_to = 10};
    cr_assert(log_batch_add(&b, &trim));
    cr_assert_not(log_batch_add(&b, append(&one, 10, 1, 0)));
    cr_assert(log_batch_add(&b, append(&one, 11, 1, 0)));
    cr_assert_eq(b.commit.trim_to, 10);
    log_batch_close(&b);
}

Test(log_batch, the_highest_trim_wins)
{
    struct log_batch b = {0};
    struct core_write low = {.trim_to = 10};
    struct core_write high = {.trim_to = 20};
    cr_assert(log_batch_add(&b, &high));
    cr_assert(log_batch_add(&b, &low));
    cr_assert_eq(b.commit.trim_to, 20);
    log_batch_close(&b);
}

Test(log_batch, large_payloads_are_left_for_the_next_transaction)
{
    struct log_batch b = {0};
    static const uint8_t large[LOG_BATCH_BYTES_MAX + 1];
    struct core_record rec = {
        .index = 1, .term = 1, .payload = bytes_of(large, sizeof large)};
    struct core_write first = {.records = &rec, .n = 1};
    struct append next;
    cr_assert(log_batch_add(&b, &first));
    cr_assert_not(log_batch_add(&b, append(&next, 2, 1, 0)));
    log_batch_close(&b);
}
