#include "tests/broker/state/ground/groups/groups_fixture.h"

#include <malloc.h>
#include <stdio.h>

/* A topic whose key prefers this session, if the others serve as well. */
static const char *topic_of(struct fixture *f, uint64_t session)
{
    static char names[64][16];
    static size_t n;
    for (size_t i = 0; i < 1000; i++) {
        char *name = names[n++ % 64];
        (void)snprintf(name, sizeof names[0], "jobs/%zu", i * 7 + n);
        uint64_t e = ENQUEUE(f, .qos = 1, .topic = name);
        uint64_t found = holder(f, e);
        done(f, e);
        if (found == session) {
            return name;
        }
    }
    cr_assert_fail("no such topic");
    return NULL;
}

static struct fixture *two_members(uint32_t window)
{
    struct fixture *f = fixture_open();
    policy(f, "strategy=hash_topic ordered=true ack_timeout_s=5");
    (void)join(f, 1, true, window);
    (void)join(f, 2, true, window);
    return f;
}

Test(groups_keys, a_full_member_holds_up_its_own_keys_only)
{
    struct fixture *f = two_members(1);
    const char *a = topic_of(f, 1);
    const char *b = topic_of(f, 2);
    uint64_t a1 = ENQUEUE(f, .qos = 1, .topic = a);
    uint64_t a2 = ENQUEUE(f, .qos = 1, .topic = a);
    uint64_t b1 = ENQUEUE(f, .qos = 1, .topic = b);
    cr_assert(holder(f, a1) == 1 && holder(f, a2) == 0 && holder(f, b1) == 2);
    done(f, a1);
    cr_assert_eq(holder(f, a2), 1);
    fixture_close(f);
}

static size_t heap_bytes(void)
{
    return mallinfo2().uordblks + mallinfo2().hblkhd;
}

Test(groups_keys, a_drained_group_keeps_no_large_index_of_keys)
{
    enum { KEYS = 2000 };
    static uint64_t entries[KEYS];
    struct fixture *f = two_members(1);
    for (size_t i = 0; i < KEYS; i++) {
        char topic[16];
        (void)snprintf(topic, sizeof topic, "jobs/%zu", i);
        entries[i] = ENQUEUE(f, .qos = 1, .topic = topic);
    }
    for (size_t i = 0; i < KEYS; i++) {
        done(f, entries[i]);
    }
    size_t with_index = heap_bytes();
    policy(f, "strategy=hash_topic");
    cr_assert_leq(with_index, heap_bytes() + 8192);
    fixture_close(f);
}

Test(groups_keys, who_comes_takes_over_no_key_in_flight)
{
    struct fixture *f = two_members(1);
    const char *b = topic_of(f, 2);
    struct group_member *second =
        groups_member_find(f->groups, the_group(f), 2);
    groups_member_offline(f->groups, second);
    uint64_t e[3];
    for (size_t i = 0; i < 3; i++) {
        e[i] = ENQUEUE(f, .qos = 1, .topic = b);
    }
    groups_member_online(f->groups, second, 1, 1, 1);
    cr_assert(holder(f, e[0]) == 1 && holder(f, e[1]) == 0);
    done(f, e[0]);
    cr_assert_eq(holder(f, e[1]), 2, "now it may");
    fixture_close(f);
}

Test(groups_keys, a_timeout_moves_the_whole_key_in_order)
{
    struct fixture *f = two_members(10);
    const char *a = topic_of(f, 1);
    uint64_t e[3];
    for (size_t i = 0; i < 3; i++) {
        e[i] = ENQUEUE(f, .qos = 1, .topic = a);
        later(f, 1000);
    }
    later(f, 2000);
    size_t n = f->n;
    (void)groups_expire(f->groups, 100);
    cr_assert_eq(f->n, n + 3, "also those that had time");
    for (size_t i = 0; i < 3; i++) {
        expect_assigned(f, n + i, e[i], 2, 2);
    }
    fixture_close(f);
}

/* [MQTT-4.8.2-4] */
Test(groups_keys, qos_2_begun_stays_and_its_key_goes_on)
{
    struct fixture *f = two_members(10);
    const char *a = topic_of(f, 1);
    uint64_t begun = ENQUEUE(f, .qos = 2, .topic = a);
    uint64_t next = ENQUEUE(f, .qos = 1, .topic = a);
    f->refuse = begun;
    struct group_member *m = groups_member_find(f->groups, the_group(f), 1);
    groups_member_offline(f->groups, m);
    cr_assert(holder(f, begun) == 1 && holder(f, next) == 2);
    cr_assert_eq(groups_entry(f->groups, begun)->state, GROUP_ENTRY_STUCK);
    fixture_close(f);
}

/* What several have when order is asked for is waited for. */
Test(groups_keys, order_begins_when_one_member_is_left_with_a_key)
{
    struct fixture *f = fixture_open();
    (void)join(f, 1, true, 1);
    (void)join(f, 2, true, 2);
    uint64_t e[4];
    for (size_t i = 0; i < 3; i++) {
        e[i] = enqueue(f, 1);
    }
    policy(f, "strategy=hash_topic ordered=true");
    e[3] = enqueue(f, 1);
    done(f, e[1]);
    cr_assert_eq(holder(f, e[3]), 0);
    done(f, e[0]);
    cr_assert_eq(holder(f, e[3]), 2, "who has the rest");
    fixture_close(f);
}
