#include "cluster/core/barrier.h"

#include <criterion/criterion.h>

#define NODES (CLUSTER_NODE_BIT(2) | CLUSTER_NODE_BIT(3))

static struct barrier_round *take(struct barrier *b, uint64_t applied,
                                  uint64_t published)
{
    return barrier_take(b, NODES, applied, published, false);
}

Test(barrier, waits_for_every_live_node)
{
    struct barrier b;
    barrier_init(&b);
    barrier_wait(&b, 5, 77);
    const struct barrier_round *r = barrier_begin(&b);
    cr_assert_not_null(r);
    cr_assert_null(take(&b, 9, 9));
    barrier_answer(&b, 2, r->seq, 5);
    cr_assert_null(take(&b, 9, 9));
    barrier_answer(&b, 3, r->seq, 6);
    struct barrier_round *done = take(&b, 9, 9);
    cr_assert_not_null(done);
    cr_assert_eq(done->cookies[0], 77);
    barrier_round_free(done);
    barrier_close(&b);
}

Test(barrier, catches_up_with_the_largest_answer)
{
    struct barrier b;
    barrier_init(&b);
    barrier_wait(&b, 5, 1);
    uint64_t seq = barrier_begin(&b)->seq;
    barrier_answer(&b, 2, seq, 8);
    barrier_answer(&b, 3, seq, 6);
    cr_assert_null(take(&b, 7, 7));
    struct barrier_round *done = take(&b, 8, 7);
    cr_assert_not_null(done);
    barrier_round_free(done);
    barrier_close(&b);
}

Test(barrier, waits_for_the_own_workers_too)
{
    struct barrier b;
    barrier_init(&b);
    barrier_wait(&b, 5, 1);
    uint64_t seq = barrier_begin(&b)->seq;
    barrier_answer(&b, 2, seq, 5);
    barrier_answer(&b, 3, seq, 5);
    cr_assert_null(take(&b, 5, 4));
    barrier_close(&b);
}

Test(barrier, a_node_that_leaves_is_not_waited_for)
{
    struct barrier b;
    barrier_init(&b);
    barrier_wait(&b, 5, 1);
    uint64_t seq = barrier_begin(&b)->seq;
    barrier_answer(&b, 2, seq, 5);
    struct barrier_round *done =
        barrier_take(&b, CLUSTER_NODE_BIT(2), 5, 5, false);
    cr_assert_not_null(done);
    barrier_round_free(done);
    barrier_close(&b);
}

Test(barrier, an_answer_of_an_earlier_incarnation_does_not_count)
{
    struct barrier b;
    barrier_init(&b);
    barrier_wait(&b, 5, 1);
    uint64_t seq = barrier_begin(&b)->seq;
    barrier_answer(&b, 2, seq, 5);
    barrier_forget(&b, 2);
    barrier_answer(&b, 3, seq, 5);
    cr_assert_null(take(&b, 5, 5));
    barrier_close(&b);
}

Test(barrier, waits_of_one_turn_share_a_round)
{
    struct barrier b;
    barrier_init(&b);
    barrier_wait(&b, 5, 1);
    barrier_wait(&b, 9, 2);
    barrier_wait(&b, 7, 3);
    const struct barrier_round *r = barrier_begin(&b);
    cr_assert_eq(r->index, 9);
    cr_assert_eq(r->n, 3);
    cr_assert_null(barrier_begin(&b));
    barrier_close(&b);
}

Test(barrier, rounds_end_in_their_order)
{
    struct barrier b;
    barrier_init(&b);
    barrier_wait(&b, 5, 1);
    uint64_t first = barrier_begin(&b)->seq;
    barrier_wait(&b, 5, 2);
    uint64_t second = barrier_begin(&b)->seq;
    barrier_answer(&b, 2, second, 5);
    barrier_answer(&b, 3, second, 5);
    cr_assert_null(take(&b, 9, 9));
    barrier_answer(&b, 2, first, 5);
    barrier_answer(&b, 3, first, 5);
    for (uint64_t cookie = 1; cookie <= 2; cookie++) {
        struct barrier_round *done = take(&b, 9, 9);
        cr_assert_eq(done->cookies[0], cookie);
        barrier_round_free(done);
    }
    barrier_close(&b);
}

Test(barrier, a_closing_node_gives_up_all_rounds)
{
    struct barrier b;
    barrier_init(&b);
    barrier_wait(&b, 5, 1);
    (void)barrier_begin(&b);
    barrier_wait(&b, 6, 2);
    struct barrier_round *first = barrier_take(&b, NODES, 0, 0, true);
    struct barrier_round *second = barrier_take(&b, NODES, 0, 0, true);
    cr_assert_eq(first->cookies[0], 1);
    cr_assert_eq(second->cookies[0], 2);
    cr_assert_null(barrier_take(&b, NODES, 0, 0, true));
    barrier_round_free(first);
    barrier_round_free(second);
    barrier_close(&b);
}

Test(barrier, a_debt_is_paid_once_it_is_published)
{
    struct barrier_debts d = {0};
    struct barrier_debt out;
    barrier_owe(&d, 2, 1, 10);
    barrier_owe(&d, 2, 1, 10);
    barrier_owe(&d, 3, 1, 20);
    cr_assert_not(barrier_pay(&d, 9, &out));
    cr_assert(barrier_pay(&d, 10, &out));
    cr_assert_eq(out.node, 2);
    cr_assert_not(barrier_pay(&d, 19, &out), "a repeat was kept");
    barrier_debts_forget(&d, 3);
    cr_assert_not(barrier_pay(&d, 99, &out));
    barrier_debts_close(&d);
}
