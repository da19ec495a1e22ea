#include "tests/broker/state/machine_fixture.h"

static struct fixture *f;
static uint64_t s;

/* A durable session, online at node 1. */
static void setup(void)
{
    f = fixture_open();
    s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = 60);
}

static void teardown(void)
{
    fixture_close(f);
}

TestSuite(takeover, .init = setup, .fini = teardown);

Test(takeover, the_new_owner_waits_until_the_old_one_has_let_go)
{
    cr_assert_eq(OPEN(f, .node = 2, .conn = 2, .client = "c", .expiry_s = 60),
                 0);
    const struct effect *e = effect_at(f, EFFECT_CLOSE, 0);
    cr_assert(e->node == 1 && e->conn == 1 && e->session == s);
    cr_assert_eq(e->reason, REASON_SESSION_TAKEN_OVER);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    e = effect_at(f, EFFECT_OPENED, 0);
    cr_assert(e->node == 2 && e->conn == 2 && e->present && e->session == s);
}

Test(takeover, the_old_owner_counts_until_it_has_let_go)
{
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = "a",
                    .qos = 2);
    (void)PUBLISH(f, .topic = "a", .payload = "1", .qos = 1);
    (void)OPEN(f, .node = 2, .conn = 2, .client = "c", .expiry_s = 60);
    cr_assert(!fixture_ack(f, 1, COMMAND_ACK_DONE, s, 1, 1).ignored);
    cr_assert(!PUBLISH(f, .node = 1, .conn = 1, .session = s, .topic = "a",
                       .payload = "2", .qos = 2, .packet_id = 7)
                   .ignored);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0,
                 "but nothing more is handed to it");
    cr_assert(PUBLISH(f, .node = 2, .conn = 2, .session = s, .topic = "a",
                      .payload = "3", .qos = 2, .packet_id = 8)
                  .ignored);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 1);
    cr_assert_str_eq(effect_at(f, EFFECT_DELIVER, 0)->payload, "2");
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->node, 2);
    cr_assert(CLOSE(f, .node = 1, .conn = 1, .session = s).ignored);
}

Test(takeover, inbound_qos2_is_known_to_the_new_owner)
{
    (void)PUBLISH(f, .node = 1, .conn = 1, .session = s, .topic = "a",
                  .payload = "1", .qos = 2, .packet_id = 7);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 1);
    (void)OPEN(f, .node = 2, .conn = 2, .client = "c", .expiry_s = 60);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    (void)PUBLISH(f, .node = 2, .conn = 2, .session = s, .topic = "a",
                  .payload = "1", .qos = 2, .packet_id = 7);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 0, "no second routing");
}

Test(takeover, a_later_open_supersedes_an_earlier_one)
{
    (void)OPEN(f, .node = 2, .conn = 2, .client = "c", .expiry_s = 60);
    (void)OPEN(f, .node = 2, .conn = 3, .client = "c", .expiry_s = 60);
    cr_assert_eq(effects_of(f, EFFECT_CLOSE), 1);
    const struct effect *e = effect_at(f, EFFECT_CLOSE, 0);
    cr_assert(e->node == 2 && e->conn == 2 && e->session == 0);
    cr_assert_eq(e->reason, REASON_SESSION_TAKEN_OVER);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    cr_assert_eq(effects_of(f, EFFECT_OPENED), 1);
    cr_assert_eq(effect_at(f, EFFECT_OPENED, 0)->conn, 3);
}

Test(takeover, on_the_same_node_has_two_steps_too)
{
    cr_assert_eq(OPEN(f, .node = 1, .conn = 2, .client = "c", .expiry_s = 60),
                 0);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    cr_assert_eq(effect_at(f, EFFECT_OPENED, 0)->conn, 2);
}

Test(takeover, a_pending_open_survives_a_restart)
{
    (void)OPEN(f, .node = 2, .conn = 2, .client = "c", .expiry_s = 60,
               .will = "w");
    fixture_reload(f, 0);
    fixture_reload(f, 1);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    cr_assert_eq(effect_at(f, EFFECT_OPENED, 0)->conn, 2);
    (void)CLOSE(f, .node = 2, .conn = 2, .session = s);
    cr_assert_str_eq(effect_at(f, EFFECT_PUBLISH, 0)->topic, "w");
}

Test(takeover, with_clean_start_begins_anew)
{
    (void)OPEN(f, .node = 2, .conn = 2, .client = "c", .expiry_s = 60,
               .clean = true);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    const struct effect *e = effect_at(f, EFFECT_OPENED, 0);
    cr_assert(!e->present && e->session != s);
    struct machine_session out;
    cr_assert(!machine_session_by_id(f->m[0], s, &out));
}

Test(takeover, of_a_transient_session_begins_anew)
{
    uint64_t t = OPEN(f, .node = 1, .conn = 5, .client = "t");
    cr_assert_eq(OPEN(f, .node = 2, .conn = 6, .client = "t"), 0);
    (void)CLOSE(f, .node = 1, .conn = 5, .session = t);
    const struct effect *e = effect_at(f, EFFECT_OPENED, 0);
    cr_assert(e->conn == 6 && !e->present && e->session != t);
}

Test(takeover, ends_a_session_whose_expiry_is_0_now)
{
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    (void)OPEN(f, .node = 1, .conn = 2, .client = "c");
    (void)OPEN(f, .node = 2, .conn = 3, .client = "c", .expiry_s = 60);
    (void)CLOSE(f, .node = 1, .conn = 2, .session = s);
    cr_assert(!effect_at(f, EFFECT_OPENED, 0)->present);
}

Test(takeover, of_a_dead_nodes_session_is_immediate)
{
    fixture_down(f, 1, 1);
    cr_assert_eq(OPEN(f, .node = 2, .conn = 2, .client = "c", .expiry_s = 60),
                 s);
    cr_assert(effect_at(f, EFFECT_OPENED, 0)->present);
    cr_assert_eq(effects_of(f, EFFECT_CLOSE), 0);
}

Test(takeover, that_waits_for_a_node_that_dies_is_completed_by_settling)
{
    (void)OPEN(f, .node = 2, .conn = 2, .client = "c", .expiry_s = 60);
    fixture_down(f, 1, 1);
    cr_assert_eq(session_of(f, "c").online, false);
    cr_assert_eq(fixture_work(f), 1);
    cr_assert_eq(f->session, s);
    cr_assert_eq(session_of(f, "c").node, 2);
}

Test(takeover, is_off_when_the_new_owners_node_dies)
{
    (void)OPEN(f, .node = 2, .conn = 2, .client = "c", .expiry_s = 60);
    fixture_down(f, 2, 1);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    cr_assert_eq(effects_of(f, EFFECT_OPENED), 0);
    cr_assert(!session_of(f, "c").online);
    cr_assert_eq(machine_next_expire(f->m[0]), f->at.stamp_ms + 60000);
}

Test(takeover, a_newer_open_wins_over_one_that_waits_for_a_dead_node)
{
    (void)OPEN(f, .node = 2, .conn = 2, .client = "c", .expiry_s = 60);
    fixture_down(f, 1, 1);
    (void)OPEN(f, .node = 2, .conn = 3, .client = "c", .expiry_s = 60);
    cr_assert_eq(effect_at(f, EFFECT_CLOSE, 0)->conn, 2);
    cr_assert_eq(effect_at(f, EFFECT_OPENED, 0)->conn, 3);
    (void)fixture_work(f);
    cr_assert_eq(session_of(f, "c").conn, 3);
}

Test(takeover, old_acks_of_the_same_node_still_count)
{
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = "a",
                    .qos = 1);
    (void)PUBLISH(f, .topic = "a", .payload = "1", .qos = 1);
    (void)OPEN(f, .node = 1, .conn = 2, .client = "c", .expiry_s = 60);
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
    cr_assert(effect_at(f, EFFECT_DELIVER, 0)->dup);
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, s, 1, 1);
    cr_assert_eq(session_of(f, "c").inflight, 0);
}

Test(takeover, what_a_dead_process_left_closes_nobody_of_the_next)
{
    (void)OPEN(f, .node = 2, .conn = 2, .client = "c", .expiry_s = 60);
    fixture_down(f, 2, 1);
    fixture_up(f, 2, 2);
    (void)OPEN(f, .node = 2, .conn = 2, .client = "other");
    (void)OPEN(f, .node = 1, .conn = 9, .client = "c", .expiry_s = 60);
    cr_assert_eq(effects_of(f, EFFECT_CLOSE), 0,
                 "node 2 has given the number to another connection");
}
