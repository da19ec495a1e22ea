#include "cluster/core/roster.h"

#include <criterion/criterion.h>

Test(roster, an_incarnation_opens_once)
{
    struct roster r = {0};
    uint64_t closed = 99;
    cr_assert(roster_up(&r, 3, 1, &closed));
    cr_assert_eq(closed, 0);
    cr_assert_eq(roster_open(&r, 3), 1);
    cr_assert_not(roster_up(&r, 3, 1, &closed));
    cr_assert_eq(r.live, CLUSTER_NODE_BIT(3));
}

Test(roster, a_newer_incarnation_closes_the_older)
{
    struct roster r = {0};
    uint64_t closed = 0;
    (void)roster_up(&r, 2, 4, &closed);
    cr_assert(roster_up(&r, 2, 6, &closed));
    cr_assert_eq(closed, 4);
    cr_assert_not(roster_up(&r, 2, 5, &closed), "a late request opened one");
    cr_assert_eq(roster_open(&r, 2), 6);
}

Test(roster, down_closes_only_the_incarnation_it_names)
{
    struct roster r = {0};
    uint64_t closed = 0;
    (void)roster_up(&r, 1, 2, &closed);
    cr_assert_not(roster_down(&r, 1, 1));
    cr_assert(roster_is_live(&r, 1));
    cr_assert(roster_down(&r, 1, 2));
    cr_assert_not(roster_down(&r, 1, 2));
    cr_assert_eq(r.live, 0);
    cr_assert_eq(roster_open(&r, 1), 0);
}

Test(roster, a_command_is_taken_only_in_its_turn)
{
    struct roster r = {0};
    uint64_t closed = 0;
    (void)roster_up(&r, 1, 7, &closed);
    cr_assert_not(roster_take(&r, 1, 7, 2), "a gap was taken");
    cr_assert(roster_take(&r, 1, 7, 1));
    cr_assert_not(roster_take(&r, 1, 7, 1), "a repeat was taken");
    cr_assert(roster_take(&r, 1, 7, 2));
    cr_assert_not(roster_take(&r, 1, 6, 3), "an older life was taken");
}

Test(roster, commands_of_a_closed_incarnation_are_ignored)
{
    struct roster r = {0};
    uint64_t closed = 0;
    (void)roster_up(&r, 1, 1, &closed);
    (void)roster_take(&r, 1, 1, 1);
    (void)roster_down(&r, 1, 1);
    cr_assert_not(roster_take(&r, 1, 1, 2));
    (void)roster_up(&r, 1, 2, &closed);
    cr_assert(roster_take(&r, 1, 2, 1), "numbers begin anew");
}

Test(roster, survives_encoding)
{
    struct roster r = {.level = 5};
    uint64_t closed = 0;
    (void)roster_up(&r, 1, 3, &closed);
    (void)roster_up(&r, CLUSTER_NODES_MAX, 9, &closed);
    (void)roster_take(&r, 1, 3, 1);
    (void)roster_down(&r, 1, 3);
    struct buf b = {0};
    roster_encode(&r, &b);
    struct roster copy;
    struct reader in = reader_of(buf_bytes(&b));
    cr_assert_eq(roster_decode(&copy, &in), 0);
    cr_assert(reader_done(&in));
    cr_assert_eq(memcmp(&copy, &r, sizeof(r)), 0);
    for (size_t cut = 0; cut < b.len; cut++) {
        struct reader part = reader_of(bytes_of(b.data, cut));
        cr_assert_neq(roster_decode(&copy, &part), 0);
    }
    buf_close(&b);
}

Test(roster, a_node_twice_or_without_an_incarnation_is_refused)
{
    struct roster r = {0};
    uint64_t closed = 0;
    (void)roster_up(&r, 1, 1, &closed);
    (void)roster_up(&r, 2, 1, &closed);
    const size_t places[] = {14, 23}; /* first incarnation, second id */
    for (size_t i = 0; i < 2; i++) {
        struct buf b = {0};
        roster_encode(&r, &b);
        b.data[places[i]]--;
        struct roster copy;
        struct reader in = reader_of(buf_bytes(&b));
        cr_assert_neq(roster_decode(&copy, &in), 0);
        buf_close(&b);
    }
}
