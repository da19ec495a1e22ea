#include "tests/broker/state/ground/groups/groups_fixture.h"

static size_t expire(struct fixture *f)
{
    return groups_expire(f->groups, 100);
}

Test(groups_due, a_silent_member_loses_its_message_and_gets_no_other)
{
    struct fixture *f = fixture_open();
    policy(f, "ack_timeout_s=2");
    struct group_member *slow = join(f, 1, true, 10);
    uint64_t first = enqueue(f, 1);
    later(f, 1000);
    uint64_t second = enqueue(f, 1);
    (void)join(f, 2, true, 10);
    cr_assert_eq(groups_next_due(f->groups), f->now_ms + 1000);
    later(f, 999);
    (void)expire(f);
    cr_assert_eq(holder(f, first), 1);
    later(f, 1);
    (void)expire(f);
    cr_assert_eq(holder(f, first), 2);
    cr_assert_eq(holder(f, second), 1, "its time is not over");
    cr_assert(slow->held && groups_held(f->groups) == 1);
    for (size_t i = 0; i < 3; i++) {
        cr_assert_eq(holder(f, enqueue(f, 1)), 2);
    }
    groups_heard(f->groups, slow);
    cr_assert_eq(holder(f, enqueue(f, 1)), 1);
    fixture_close(f);
}

Test(groups_due, a_late_acknowledgement_ends_the_message)
{
    struct fixture *f = fixture_open();
    policy(f, "declared=true ack_timeout_s=1");
    (void)join(f, 1, false, 1);
    uint64_t e = enqueue(f, 1);
    later(f, 1000);
    (void)expire(f);
    cr_assert_eq(holder(f, e), 0, "there is nobody else");
    done(f, e);
    cr_assert_eq(group_waiting(the_group(f)), 0);
    fixture_close(f);
}

/* [MQTT-4.8.2-4] */
Test(groups_due, qos_2_has_no_timeout)
{
    struct fixture *f = fixture_open();
    policy(f, "ack_timeout_s=1");
    (void)join(f, 1, true, 10);
    (void)join(f, 2, true, 10);
    uint64_t e = enqueue(f, 2);
    later(f, 5000);
    (void)expire(f);
    cr_assert_eq(holder(f, e), 1);
    cr_assert_eq(groups_next_due(f->groups), UINT64_MAX);
    fixture_close(f);
}

Test(groups_due, a_member_that_comes_back_in_time_keeps_what_it_has)
{
    struct fixture *f = fixture_open();
    policy(f, "grace_s=2 ack_timeout_s=3");
    struct group_member *m = join(f, 1, true, 10);
    (void)join(f, 2, true, 10);
    uint64_t e = enqueue(f, 1);
    groups_member_offline(f->groups, m);
    cr_assert_eq(holder(f, e), 1);
    later(f, 1999);
    (void)expire(f);
    groups_member_online(f->groups, m, 1, 1, 10);
    later(f, 2999);
    (void)expire(f);
    cr_assert_eq(holder(f, e), 1, "it was sent again: the time begins anew");
    groups_member_offline(f->groups, m);
    later(f, 2000);
    (void)expire(f);
    cr_assert_eq(holder(f, e), 2);
    fixture_close(f);
}

Test(groups_due, messages_wait_no_longer_than_the_policy_or_they_say)
{
    struct fixture *f = fixture_open();
    policy(f, "max_age_s=10");
    groups_member_offline(f->groups, join(f, 1, true, 10));
    (void)enqueue(f, 1);
    later(f, 1);
    (void)ENQUEUE(f, .qos = 1, .expires_ms = f->now_ms + 5000);
    (void)enqueue(f, 1);
    cr_assert_eq(groups_next_due(f->groups), f->now_ms + 5000);
    later(f, 5000);
    cr_assert_eq(expire(f), 1);
    cr_assert_eq(f->dropped[GROUP_DROP_EXPIRED], 1);
    later(f, 5000);
    cr_assert_eq(groups_expire(f->groups, 1), 1, "in slices");
    cr_assert_leq(groups_next_due(f->groups), f->now_ms);
    cr_assert_eq(expire(f), 1);
    cr_assert_eq(f->dropped[GROUP_DROP_AGE], 2);
    cr_assert_eq(groups_next_due(f->groups), UINT64_MAX);
    fixture_close(f);
}

Test(groups_due, a_new_policy_counts_at_once)
{
    struct fixture *f = fixture_open();
    struct group_member *m = join(f, 1, true, 10);
    uint64_t e = enqueue(f, 1);
    (void)join(f, 2, true, 10);
    later(f, 5000);
    policy(f, "ack_timeout_s=3");
    (void)expire(f);
    cr_assert_eq(holder(f, e), 2);
    cr_assert(m->held);
    fixture_close(f);
}

/* A timer that still runs for something longer must not hide it. */
Test(groups_due, a_shorter_time_comes_up_first)
{
    struct fixture *f = fixture_open();
    policy(f, "grace_s=9 ack_timeout_s=1");
    struct group_member *m = join(f, 1, true, 10);
    uint64_t e = enqueue(f, 1);
    groups_member_offline(f->groups, m);
    (void)groups_expire(f->groups, 100);
    later(f, 1000);
    (void)groups_expire(f->groups, 100);
    done(f, e);
    groups_member_online(f->groups, m, 1, 1, 10);
    (void)enqueue(f, 1);
    cr_assert_leq(groups_next_due(f->groups), f->now_ms + 1000);
    fixture_close(f);
}
