#include "cluster/net/requests.h"

#include <criterion/criterion.h>

TestSuite(requests);

struct outcome {
    int count;
    uint64_t cookie;
    bool ok;
    size_t len;
};

static void on_done(void *ctx, uint64_t cookie, bool ok, struct bytes body)
{
    struct outcome *o = ctx;
    *o = (struct outcome){o->count + 1, cookie, ok, body.len};
}

Test(requests, an_answer_is_handed_over_once)
{
    struct outcome o = {0};
    struct requests *r = requests_create(1, on_done, &o);
    uint64_t number = requests_add(r, 2, 42, 1000, true);
    cr_assert_neq(number, 0);
    requests_answer(r, 2, number, bytes_str("yes"));
    cr_assert_eq(o.count, 1);
    cr_assert_eq(o.cookie, 42);
    cr_assert(o.ok);
    cr_assert_eq(o.len, 3);
    requests_answer(r, 2, number, bytes_str("yes"));
    requests_expire(r, 5000);
    cr_assert_eq(o.count, 1);
    requests_destroy(r);
}

Test(requests, an_answer_of_another_node_is_ignored)
{
    struct outcome o = {0};
    struct requests *r = requests_create(1, on_done, &o);
    uint64_t number = requests_add(r, 2, 42, 1000, true);
    requests_answer(r, 3, number, bytes_str("yes"));
    cr_assert_eq(o.count, 0);
    requests_destroy(r);
}

Test(requests, what_nobody_answers_fails_at_its_deadline)
{
    struct outcome o = {0};
    struct requests *r = requests_create(1, on_done, &o);
    (void)requests_add(r, 2, 7, 1000, true);
    (void)requests_add(r, 2, 8, 500, true);
    cr_assert_eq(requests_next(r), 500);
    requests_expire(r, 499);
    cr_assert_eq(o.count, 0);
    requests_expire(r, 500);
    cr_assert_eq(o.count, 1);
    cr_assert_eq(o.cookie, 8);
    cr_assert_not(o.ok);
    cr_assert_eq(requests_next(r), 1000);
    requests_destroy(r);
}

Test(requests, a_lost_link_fails_what_waits_for_it)
{
    struct outcome o = {0};
    struct requests *r = requests_create(1, on_done, &o);
    (void)requests_add(r, 2, 7, 1000, true);
    (void)requests_add(r, 3, 8, 1000, true);
    requests_lost(r, 3);
    cr_assert_eq(o.count, 1);
    cr_assert_eq(o.cookie, 8);
    requests_destroy(r);
}

Test(requests, an_unreachable_node_fails_not_before_the_next_expiry)
{
    struct outcome o = {0};
    struct requests *r = requests_create(1, on_done, &o);
    cr_assert_eq(requests_add(r, 2, 7, 1000, false), 0);
    cr_assert_eq(o.count, 0);
    requests_expire(r, 1);
    cr_assert_eq(o.count, 1);
    cr_assert_not(o.ok);
    requests_destroy(r);
}

Test(requests, those_beyond_the_limit_fail)
{
    struct outcome o = {0};
    struct requests *r = requests_create(1, on_done, &o);
    for (unsigned i = 0; i < REQUESTS_MAX; i++) {
        cr_assert_neq(requests_add(r, 2, i, 1000, true), 0);
    }
    cr_assert_eq(requests_add(r, 2, 99999, 1000, true), 0);
    requests_expire(r, 1);
    cr_assert_eq(o.count, 1);
    cr_assert_eq(o.cookie, 99999);
    requests_destroy(r);
}
