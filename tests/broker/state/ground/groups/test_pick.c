#include "tests/broker/state/ground/groups/groups_fixture.h"

/* Messages for `n` members without a limit; returns the session of each. */
static void served(struct fixture *f, size_t n, const struct new_message *m,
                   uint64_t *sessions)
{
    for (size_t i = 0; i < n; i++) {
        uint64_t id = enqueue_new(f, m);
        sessions[i] = holder(f, id);
    }
}

Test(groups_pick, the_fewest_unacknowledged_come_first)
{
    struct fixture *f = fixture_open();
    policy(f, "strategy=least_inflight");
    for (uint64_t session = 1; session <= 3; session++) {
        (void)join(f, session, true, 100);
    }
    uint64_t e[6];
    for (size_t i = 0; i < 6; i++) {
        e[i] = enqueue(f, 1);
        cr_assert_eq(holder(f, e[i]), i % 3 + 1, "equal ones in turn");
    }
    done(f, e[1]);
    done(f, e[4]);
    for (size_t i = 0; i < 2; i++) {
        cr_assert_eq(holder(f, enqueue(f, 1)), 2);
    }
    fixture_close(f);
}

Test(groups_pick, the_eldest_gets_all_and_is_waited_for)
{
    struct fixture *f = fixture_open();
    policy(f, "strategy=sticky");
    struct group_member *first = join(f, 1, true, 2);
    later(f, 1);
    (void)join(f, 2, true, 10);
    for (size_t i = 0; i < 3; i++) {
        (void)enqueue(f, 1);
    }
    cr_assert_eq(first->assigned, 2);
    cr_assert_eq(group_waiting(the_group(f)), 1, "not to the other");
    later(f, 1);
    groups_member_offline(f->groups, first);
    cr_assert_eq(group_waiting(the_group(f)), 0);
    groups_member_online(f->groups, first, 1, 1, 2);
    cr_assert_eq(holder(f, enqueue(f, 1)), 2, "it has been there for longest");
    fixture_close(f);
}

Test(groups_pick, a_member_that_goes_leaves_its_keys_to_the_others)
{
    enum { KEYS = 300 };
    struct fixture *f = fixture_open();
    policy(f, "strategy=hash_clientid");
    struct group_member *m[4];
    for (uint64_t i = 0; i < 4; i++) {
        m[i] = join(f, i + 1, true, 65535);
    }
    uint64_t before[KEYS];
    size_t share[5] = {0};
    for (uint32_t key = 0; key < KEYS; key++) {
        served(f, 1, &(struct new_message){.qos = 1, .publisher = key},
               &before[key]);
        share[before[key]]++;
        (void)groups_done(f->groups, the_group(f), f->assigned[f->n - 1].entry);
    }
    groups_member_offline(f->groups, m[1]);
    for (uint32_t key = 0; key < KEYS; key++) {
        uint64_t now = 0;
        served(f, 1, &(struct new_message){.qos = 1, .publisher = key}, &now);
        cr_assert(now == before[key] || before[key] == 2);
        (void)groups_done(f->groups, the_group(f), f->assigned[f->n - 1].entry);
    }
    for (size_t i = 1; i <= 4; i++) {
        cr_assert(share[i] > KEYS / 8 && share[i] < KEYS / 2);
    }
    fixture_close(f);
}

Test(groups_pick, a_topic_or_the_named_user_property_is_the_key)
{
    struct fixture *f = fixture_open();
    policy(f, "strategy=hash_topic key=k");
    for (uint64_t session = 1; session <= 8; session++) {
        (void)join(f, session, true, 100);
    }
    uint64_t a[3];
    uint64_t b[3];
    served(f, 3, &(struct new_message){.qos = 1, .topic = "jobs/x"}, a);
    cr_assert(a[0] == a[1] && a[1] == a[2]);
    served(f, 1, &(struct new_message){.qos = 1, .user = "7"}, a);
    served(f, 1, &(struct new_message){.qos = 1, .user = "7", .topic = "t"}, b);
    cr_assert_eq(a[0], b[0], "whatever the topic");
    fixture_close(f);
}

Test(groups_pick, without_order_a_full_member_is_passed_over)
{
    struct fixture *f = fixture_open();
    policy(f, "strategy=hash_topic");
    (void)join(f, 1, true, 1);
    (void)join(f, 2, true, 1);
    uint64_t s[2];
    served(f, 2, &(struct new_message){.qos = 1}, s);
    cr_assert(s[0] != 0 && s[1] != 0 && s[0] != s[1]);
    fixture_close(f);
}

/* Each publisher's node goes round its own members. */
Test(groups_pick, local_members_come_first)
{
    struct fixture *f = fixture_open();
    policy(f, "strategy=local");
    for (uint64_t session = 1; session <= 4; session++) {
        struct group_member *m = join(f, session, true, 2);
        groups_member_online(f->groups, m, session == 2 ? 2 : 1, 1, 2);
    }
    uint64_t s[6];
    for (size_t i = 0; i < 6; i++) {
        served(
            f, 1,
            &(struct new_message){.qos = 1, .node = i == 1 || i == 3 ? 2 : 1},
            &s[i]);
    }
    static const uint64_t want[] = {1, 2, 3, 2, 4, 1};
    for (size_t i = 0; i < 6; i++) {
        cr_assert_eq(s[i], want[i], "message %zu", i);
    }
    served(f, 1, &(struct new_message){.qos = 1, .node = 2}, s);
    cr_assert_eq(s[0], 3, "its own has no room");
    fixture_close(f);
}

Test(groups_pick, what_is_not_queued_follows_the_same_strategy)
{
    struct fixture *f = fixture_open();
    policy(f, "strategy=sticky");
    struct group_member *m = join(f, 1, false, 10);
    later(f, 1);
    (void)join(f, 2, false, 10);
    for (size_t i = 0; i < 3; i++) {
        cr_assert_eq(pick(f, 2, i), m);
    }
    policy(f, "strategy=hash_topic");
    struct group_member *one = pick(f, 2, 0);
    cr_assert_eq(pick(f, 2, 1), one);
    fixture_close(f);
}
