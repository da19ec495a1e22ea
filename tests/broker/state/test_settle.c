#include "tests/broker/state/levels/fixture_worker.h"

static struct fixture *f;

static void setup(void)
{
    f = fixture_open();
}

static void teardown(void)
{
    fixture_close(f);
}

TestSuite(settle, .init = setup, .fini = teardown);

static void settle(uint64_t node, uint64_t incarnation, uint32_t max)
{
    const struct command c = {
        .type = COMMAND_SETTLE,
        .settle = {.node = node, .incarnation = incarnation, .max = max}};
    (void)fixture_apply(f, 1, &c);
}

Test(settle, a_lost_nodes_transient_sessions_end)
{
    (void)OPEN(f, .node = 2, .conn = 1, .client = "c");
    uint64_t d = OPEN(f, .node = 2, .conn = 2, .client = "d", .expiry_s = 60);
    (void)OPEN(f, .node = 1, .conn = 1, .client = "other");
    fixture_down(f, 2, 1);
    cr_assert(!session_of(f, "c").online, "at once");
    cr_assert_neq(session_of(f, "c").id, 0);
    cr_assert_eq(fixture_work(f), 1);
    cr_assert_eq(session_of(f, "c").id, 0);
    cr_assert_eq(session_of(f, "d").id, d);
    cr_assert_eq(machine_next_expire(f->m[0]), f->at.stamp_ms + 60000);
    cr_assert(session_of(f, "other").online);
}

Test(settle, a_lost_nodes_interests_go)
{
    (void)fixture_interest(f, 1, true, "a/b");
    (void)fixture_interest(f, 2, true, "a/b");
    (void)fixture_interest(f, 2, true, "c");
    fixture_down(f, 2, 1);
    (void)fixture_work(f);
    cr_assert_eq(effects_of(f, EFFECT_ROUTE), 2);
    const struct effect *e = effect_at(f, EFFECT_ROUTE, 0);
    cr_assert_str_eq(e->topic, "a/b");
    cr_assert_eq(e->n, 1u << 1);
    e = effect_at(f, EFFECT_ROUTE, 1);
    cr_assert_str_eq(e->topic, "c");
    cr_assert_eq(e->n, 0);
}

Test(settle, works_in_slices)
{
    char name[16];
    for (uint64_t i = 0; i < 10; i++) {
        (void)snprintf(name, sizeof name, "c%d", (int)i);
        (void)OPEN(f, .node = 2, .conn = i + 1, .client = name, .will = "w");
    }
    fixture_down(f, 2, 1);
    settle(2, 1, 4);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 4);
    fixture_reload(f, 0);
    settle(2, 1, 4);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 4);
    settle(2, 1, 4);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 2);
    cr_assert_eq(fixture_work(f), 0);
}

Test(settle, spares_the_next_incarnation)
{
    (void)OPEN(f, .node = 2, .conn = 1, .client = "old");
    (void)fixture_interest(f, 2, true, "a");
    fixture_down(f, 2, 1);
    fixture_up(f, 2, 2);
    f->at.incarnation = 2;
    (void)OPEN(f, .node = 2, .conn = 1, .client = "new");
    (void)fixture_interest(f, 2, true, "a");
    f->at.incarnation = 1;
    (void)fixture_work(f);
    cr_assert_eq(effects_of(f, EFFECT_ROUTE), 0, "it is wanted again");
    cr_assert_eq(session_of(f, "old").id, 0);
    cr_assert(session_of(f, "new").online);
}

Test(settle, order_does_not_depend_on_the_age_of_sessions)
{
    /* The older session is attached later. */
    uint64_t a = OPEN(f, .node = 2, .conn = 1, .client = "a", .expiry_s = 60);
    (void)CLOSE(f, .node = 2, .conn = 1, .session = a);
    (void)OPEN(f, .node = 2, .conn = 2, .client = "b", .will = "b",
               .expiry_s = 60);
    (void)OPEN(f, .node = 2, .conn = 3, .client = "a", .will = "a",
               .expiry_s = 60);
    fixture_down(f, 2, 1);
    fixture_reload(f, 1);
    settle(2, 1, 1);
    cr_assert_str_eq(effect_at(f, EFFECT_PUBLISH, 0)->topic, "b");
    cr_assert_eq(machine_hash(f->m[0]), machine_hash(f->m[1]));
    settle(2, 1, 1);
    cr_assert_str_eq(effect_at(f, EFFECT_PUBLISH, 0)->topic, "a");
}

Test(settle, of_a_live_incarnation_does_nothing)
{
    (void)OPEN(f, .node = 2, .conn = 1, .client = "c");
    settle(2, 1, 256);
    settle(77, 1, 256);
    cr_assert(session_of(f, "c").online);
    cr_assert_eq(fixture_work(f), 0);
}

Test(settle, expiry_is_bounded_too)
{
    char name[16];
    for (uint64_t i = 0; i < 5; i++) {
        (void)snprintf(name, sizeof name, "c%d", (int)i);
        uint64_t s =
            OPEN(f, .node = 1, .conn = i + 1, .client = name, .expiry_s = 1);
        (void)CLOSE(f, .node = 1, .conn = i + 1, .session = s);
    }
    f->at.stamp_ms += 2000;
    const struct command c = {.type = COMMAND_EXPIRE, .expire = {.max = 2}};
    (void)fixture_apply(f, 1, &c);
    struct machine_counts counts;
    machine_counts(f->m[0], &counts);
    cr_assert_eq(counts.sessions, 3);
    cr_assert_leq(machine_next_expire(f->m[0]), f->at.stamp_ms);
}

Test(settle, members_of_a_lost_node_leave_their_groups)
{
    uint64_t a = OPEN(f, .node = 2, .conn = 1, .client = "a");
    (void)SUBSCRIBE(f, .node = 2, .conn = 1, .session = a,
                    .filter = "$share/g/t", .qos = 1);
    uint64_t b = OPEN(f, .node = 1, .conn = 1, .client = "b", .expiry_s = 60);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = b,
                    .filter = "$share/g/t", .qos = 1);
    (void)PUBLISH(f, .topic = "t", .payload = "1", .qos = 1);
    (void)PUBLISH(f, .topic = "t", .payload = "2", .qos = 1);
    fixture_down(f, 2, 1);
    (void)fixture_work(f);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 1,
                 "what it had not acknowledged goes to the other");
    cr_assert_eq(session_of(f, "b").inflight, 2);
}

/* Whether a session is due for the rest of its retained messages must not
 * depend on whether the state was loaded since its node was lost. */
Test(settle, a_lost_nodes_session_waits_for_its_owner_with_its_replay)
{
    char topic[16];
    for (int i = 0; i < 600; i++) {
        (void)snprintf(topic, sizeof topic, "r/%d", i);
        (void)PUBLISH(f, .topic = topic, .payload = "x", .qos = 1,
                      .retain = true);
    }
    uint64_t s = OPEN(f, .node = 2, .conn = 1, .client = "c", .expiry_s = 60);
    (void)SUBSCRIBE(f, .node = 2, .conn = 1, .session = s, .filter = "r/#",
                    .qos = 1);
    fixture_down(f, 2, 1);
    uint64_t queued = session_of(f, "c").queued;
    fixture_reload(f, 1);
    const struct command c = {.type = COMMAND_REPLAY, .replay_max = 1000};
    (void)fixture_apply(f, 1, &c);
    cr_assert_eq(session_of(f, "c").queued, queued);
    cr_assert(fixture_equal(f));
}

/* It waits for SETTLE, and nobody has begun with it. */
Test(settle, qos_2_for_a_lost_nodes_member_goes_to_another)
{
    (void)fixture_setting(f, "shared_group/g/t", "declared=true");
    uint64_t s = OPEN(f, .node = 2, .conn = 1, .client = "lost");
    (void)SUBSCRIBE(f, .node = 2, .conn = 1, .session = s,
                    .filter = "$share/g/t", .qos = 2);
    fixture_down(f, 2, 1);
    (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 2);
    (void)fixture_work(f);
    s = OPEN(f, .node = 1, .conn = 1, .client = "here");
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s,
                    .filter = "$share/g/t", .qos = 2);
    worker_claim(f);
    cr_assert_eq(effects_of(f, EFFECT_GROUP_DELIVER), 1);
}

/* A checkpoint is being written while the rest of a long session goes. */
Test(settle, a_session_that_goes_in_slices_is_stored_whole)
{
    uint64_t s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 60);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = "t",
                    .qos = 1);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    for (int i = 0; i < 2000; i++) {
        (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 1);
    }
    f->at.stamp_ms += 60000;
    fixture_expire(f);
    fixture_freeze(f, 1);
    uint64_t frozen = machine_hash(f->m[1]);
    (void)fixture_work(f);
    fixture_forget_frozen(f, frozen);
}
