#include "tests/broker/state/machine_fixture.h"

#include "broker/mqtt/levels.h"
#include "broker/state/model/queue_ring.h"
#include "broker/state/model/sessions.h"

static struct fixture *f;
static uint64_t s;

static void setup(void)
{
    f = fixture_open();
}

static void teardown(void)
{
    fixture_close(f);
}

TestSuite(queue, .init = setup, .fini = teardown);

/* A durable session on node 1, conn 1, that wants "t". */
static void receiver(uint8_t qos, uint32_t receive_max, uint32_t queue_max)
{
    s = OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = NEVER,
             .receive_max = receive_max, .queue_max = queue_max);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = "t",
                    .qos = qos);
}

static struct machine_result send(uint8_t qos)
{
    return PUBLISH(f, .topic = "t", .payload = "x", .qos = qos);
}

static void leave(void)
{
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s);
}

/* The connection sent what is before number `unsent`. */
static void leave_before(uint64_t unsent)
{
    (void)CLOSE(f, .node = 1, .conn = 1, .session = s, .unsent_from = unsent);
}

static void come_back(void)
{
    cr_assert_eq(
        OPEN(f, .node = 1, .conn = 1, .client = "c", .expiry_s = NEVER), s);
}

Test(queue, numbers_rise_by_one)
{
    receiver(2, 10, 0);
    for (uint64_t seq = 1; seq <= 5; seq++) {
        (void)send(2);
        cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->seq, seq);
    }
    cr_assert_eq(session_of(f, "c").inflight, 5);
}

struct seen {
    uint64_t last;
    size_t inflight, waiting;
};

static bool see(void *ctx, const struct machine_queued *q)
{
    struct seen *seen = ctx;
    cr_assert_gt(q->seq, seen->last);
    cr_assert(bytes_equal_str(message_topic(q->message), "t"));
    seen->last = q->seq;
    *(q->inflight ? &seen->inflight : &seen->waiting) += 1;
    return seen->inflight + seen->waiting < 300;
}

Test(queue, is_listed_in_order_and_goes_on)
{
    receiver(1, 10, 0);
    for (int i = 0; i < 302; i++) {
        (void)send(1);
    }
    struct seen seen = {0};
    machine_queue_list(f->m[0], s, 0, see, &seen);
    cr_assert_eq(seen.inflight, 256);
    cr_assert_eq(seen.waiting, 44);
    struct seen rest = {.last = seen.last};
    machine_queue_list(f->m[0], s, seen.last, see, &rest);
    cr_assert_eq(rest.waiting, 2);
    machine_queue_list(f->m[0], s + 1, 0, see, &rest);
    cr_assert_eq(rest.waiting, 2);
}

Test(queue, qos_0_is_not_queued)
{
    receiver(2, 10, 0);
    (void)send(0);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0);
    cr_assert_eq(effects_of(f, EFFECT_PUBLISH), 1, "the nodes deliver it");
}

Test(queue, a_subscription_at_qos_0_gets_nothing_from_the_machine)
{
    receiver(0, 10, 0);
    cr_assert_eq(effects_of(f, EFFECT_ROUTE), 0);
    (void)send(2);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0);
    struct machine_counts counts;
    machine_counts(f->m[0], &counts);
    cr_assert_eq(counts.bodies, 0);
}

Test(queue, hands_over_at_least_256_and_then_as_acks_come)
{
    receiver(1, 10, 0);
    for (int i = 0; i < 300; i++) {
        (void)send(1);
    }
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0);
    cr_assert_eq(session_of(f, "c").inflight, 256);
    cr_assert_eq(session_of(f, "c").queued, 44);
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, s, 1, 10);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 10);
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->seq, 257);
}

Test(queue, a_drained_queue_keeps_little_memory)
{
    receiver(1, 1000, 0);
    for (int i = 0; i < 1000; i++) {
        (void)send(1);
    }
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, s, 1, 1000);
    cr_assert_eq(session_of(f, "c").inflight, 0);
    const struct queue *q = &session_by_id(f->m[0], s)->durable->queue;
    cr_assert_leq(q->cap * sizeof(struct entry *), 256);
}

Test(queue, a_nearly_drained_queue_keeps_little_memory)
{
    receiver(1, 1000, 0);
    for (int i = 0; i < 1000; i++) {
        (void)send(1);
    }
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, s, 1, 998);
    leave();
    const struct queue *q = &session_by_id(f->m[0], s)->durable->queue;
    cr_assert_leq(q->cap * sizeof(struct entry *), 256);
    (void)OPEN(f, .node = 1, .conn = 2, .client = "c", .expiry_s = NEVER);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 2);
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->seq, 999);
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 1)->seq, 1000);
}

Test(queue, hands_over_up_to_the_receive_maximum)
{
    receiver(1, 400, 0);
    for (int i = 0; i < 500; i++) {
        (void)send(1);
    }
    cr_assert_eq(session_of(f, "c").inflight, 400);
}

Test(queue, acks_out_of_order_and_of_nothing)
{
    receiver(1, 10, 0);
    for (int i = 0; i < 4; i++) {
        (void)send(1);
    }
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, s, 3, 1);
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, s, 3, 1);
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, s, 99, UINT64_MAX);
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, s, 0, 1);
    cr_assert_eq(session_of(f, "c").inflight, 3);
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, s, 0, UINT64_MAX);
    cr_assert_eq(session_of(f, "c").inflight, 0);
    (void)send(1);
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->seq, 5);
}

Test(queue, what_waits_is_not_acknowledged)
{
    receiver(1, 10, 0);
    leave();
    (void)send(1);
    come_back();
    leave();
    (void)send(1);
    cr_assert(fixture_ack(f, 1, COMMAND_ACK_DONE, s, 2, 1).ignored);
    come_back();
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 2);
}

Test(queue, pubrec_is_committed_and_pubrel_follows)
{
    receiver(2, 10, 0);
    (void)send(2);
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->qos, 2);
    (void)fixture_ack(f, 1, COMMAND_ACK_RECEIVED, s, 1, 1);
    cr_assert_eq(effect_at(f, EFFECT_PUBREL, 0)->seq, 1);
    cr_assert_eq(session_of(f, "c").inflight, 1, "until PUBCOMP");
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, s, 1, 1);
    cr_assert_eq(session_of(f, "c").inflight, 0);
}

Test(queue, qos_1_is_never_received)
{
    receiver(1, 10, 0);
    (void)send(2);
    (void)fixture_ack(f, 1, COMMAND_ACK_RECEIVED, s, 1, 1);
    cr_assert_eq(effects_of(f, EFFECT_PUBREL), 0);
}

Test(queue, resume_repeats_in_order_then_hands_over_more)
{
    receiver(2, 10, 0);
    for (int i = 0; i < 3; i++) {
        (void)send(2);
    }
    (void)fixture_ack(f, 1, COMMAND_ACK_RECEIVED, s, 2, 1);
    leave();
    (void)send(2);
    fixture_reload(f, 0);
    come_back();
    cr_assert_eq(f->effects[0].kind, EFFECT_OPENED);
    cr_assert_eq(f->effects[1].kind, EFFECT_SUBSCRIPTION);
    const enum effect_kind kinds[] = {EFFECT_DELIVER, EFFECT_PUBREL,
                                      EFFECT_DELIVER, EFFECT_DELIVER};
    for (size_t i = 0; i < 4; i++) {
        cr_assert_eq(f->effects[2 + i].kind, kinds[i]);
        cr_assert_eq(f->effects[2 + i].seq, i + 1);
        cr_assert_eq(f->effects[2 + i].dup, i == 0 || i == 2);
    }
}

Test(queue, drops_the_newest_when_it_is_full)
{
    receiver(1, 10, 2);
    leave();
    (void)PUBLISH(f, .topic = "t", .payload = "1", .qos = 1);
    (void)PUBLISH(f, .topic = "t", .payload = "2", .qos = 1);
    (void)PUBLISH(f, .topic = "t", .payload = "3", .qos = 1);
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_QUEUE_FULL), 1);
    cr_assert_eq(session_of(f, "c").dropped, 1);
    come_back();
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 2);
    cr_assert_str_eq(effect_at(f, EFFECT_DELIVER, 0)->payload, "1");
    cr_assert_str_eq(effect_at(f, EFFECT_DELIVER, 1)->payload, "2");
}

Test(queue, the_limit_is_for_what_waits_beyond_the_window)
{
    receiver(1, 10, 1);
    for (int i = 0; i < 257; i++) {
        (void)send(1);
        cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_QUEUE_FULL), 0);
    }
    (void)send(1);
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_QUEUE_FULL), 1);
}

Test(queue, is_bounded_in_bytes)
{
    struct command c = open_command(&(struct open_options){
        .node = 1, .conn = 1, .client = "c", .expiry_s = NEVER});
    c.open.queue_bytes_max = 200;
    (void)fixture_apply(f, 1, &c);
    s = f->session;
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = "t",
                    .qos = 1);
    leave();
    for (int i = 0; i < 10; i++) {
        (void)send(1);
    }
    struct machine_session out = session_of(f, "c");
    cr_assert(out.queued > 0 && out.queued < 10);
    cr_assert_eq(out.queued + out.dropped, 10);
}

Test(queue, expired_messages_die_when_they_would_be_handed_over)
{
    receiver(1, 10, 0);
    leave();
    (void)PUBLISH(f, .topic = "t", .payload = "1", .qos = 1, .expiry_s = 1);
    (void)PUBLISH(f, .topic = "t", .payload = "2", .qos = 1, .expiry_s = 9);
    (void)PUBLISH(f, .topic = "t", .payload = "3", .qos = 1, .expiry_s = 1);
    f->at.stamp_ms += 2000;
    come_back();
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 1);
    cr_assert_str_eq(effect_at(f, EFFECT_DELIVER, 0)->payload, "2");
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->seq, 2);
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_EXPIRED), 2);
    (void)send(1);
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->seq, 4);
}

Test(queue, what_is_in_flight_never_expires)
{
    receiver(2, 10, 0);
    (void)PUBLISH(f, .topic = "t", .payload = "1", .qos = 2, .expiry_s = 1);
    leave();
    f->at.stamp_ms += 60000;
    come_back();
    const struct effect *e = effect_at(f, EFFECT_DELIVER, 0);
    cr_assert(e->dup && e->seq == 1);
}

Test(queue, thousands_of_expired_messages_are_dropped_in_slices)
{
    receiver(1, 10, 0);
    leave();
    for (int i = 0; i < 2500; i++) {
        (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 1, .expiry_s = 1);
    }
    (void)PUBLISH(f, .topic = "t", .payload = "last", .qos = 1);
    f->at.stamp_ms += 5000;
    come_back();
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_EXPIRED), 1000);
    fixture_check(f);
    cr_assert_eq(fixture_work(f), 2);
    cr_assert_str_eq(effect_at(f, EFFECT_DELIVER, 0)->payload, "last");
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->seq, 2501);
    cr_assert_eq(session_of(f, "c").dropped, 2500);
}

Test(queue, at_level_4_later_messages_skip_the_packet_ids_in_use)
{
    f->at.level = 4;
    receiver(1, 65535, 0);
    (void)send(1);
    (void)send(1);
    for (uint64_t seq = 3; seq <= 2 * 65535 + 5; seq++) {
        seq += seq % 65535 == 1 ? 2 : 0;
        (void)send(1);
        if (effects_of(f, EFFECT_DELIVER) != 1 ||
            fixture_ack(f, 1, COMMAND_ACK_DONE, s, seq, 1).ignored) {
            cr_assert_fail("message %llu", (unsigned long long)seq);
        }
    }
    cr_assert_eq(session_of(f, "c").inflight, 2);
    fixture_check(f);
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, s, 1, 1);
    leave();
    (void)OPEN(f, .node = 1, .conn = 2, .client = "c", .expiry_s = NEVER);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 1);
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->seq, 2);
}

/* Acknowledges all of a backlog but the deliveries 1, 2 and 40,000. */
static void consume_with_omissions(uint32_t level, unsigned count)
{
    f->at.level = level;
    receiver(1, 1000, 0);
    for (unsigned i = 0; i < count; i++) {
        (void)send(1);
    }
    const struct queue *q = &session_by_id(f->m[0], s)->durable->queue;
    for (uint64_t seq = 3; seq <= q->handed; seq++) {
        if (seq == 1 + QUEUE_SPAN || seq == 2 + QUEUE_SPAN) {
            cr_assert_null(entry_at(q, seq), "its packet id is in use");
        } else if (seq != 40000) {
            (void)fixture_ack(f, 1, COMMAND_ACK_DONE, s, seq, 1);
        }
    }
    cr_assert_eq(session_of(f, "c").inflight, 3);
}

Test(queue, a_backlog_skips_the_packet_ids_in_use)
{
    consume_with_omissions(RENUMBER_LEVEL, 66000);
    cr_assert_eq(session_of(f, "c").queued, 0);
    fixture_check(f);
}

Test(queue, at_level_4_a_backlog_waits_for_a_packet_id, RISES_FROM_OLD_LEVEL)
{
    ONLY_BELOW(RENUMBER_LEVEL);
    consume_with_omissions(PACKET_ID_SKIP_LEVEL, 66000);
    cr_assert_eq(session_of(f, "c").queued, 66000 - 65535);
    fixture_check(f);
    f->at.level = RENUMBER_LEVEL;
    (void)PUBLISH(f, .topic = "other", .payload = "x", .qos = 1);
    fixture_again(f);
    cr_assert_eq(fixture_work(f), 1, "the upgrade ends the wait");
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->seq, 65538);
    cr_assert_eq(session_of(f, "c").inflight, 3 + 66000 - 65535);
    fixture_check(f);
}

/* With a limit in bytes, they are queued only while the window is open. */
Test(queue, retained_messages_skip_the_packet_ids_in_use)
{
    f->at.level = RENUMBER_LEVEL;
    struct command c = open_command(&(struct open_options){
        .node = 1, .conn = 1, .client = "c", .expiry_s = NEVER});
    c.open.queue_bytes_max = 1000;
    (void)fixture_apply(f, 1, &c);
    s = f->session;
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = "t",
                    .qos = 1);
    (void)send(1);
    for (uint64_t seq = 2; seq <= QUEUE_SPAN; seq++) {
        (void)send(1);
        (void)fixture_ack(f, 1, COMMAND_ACK_DONE, s, seq, 1);
    }
    (void)PUBLISH(f, .topic = "r", .payload = "x", .qos = 1, .retain = true);
    (void)SUBSCRIBE(f, .node = 1, .conn = 1, .session = s, .filter = "r",
                    .qos = 1);
    (void)fixture_work(f);
    cr_assert_eq(session_of(f, "c").inflight, 2);
    fixture_check(f);
}

Test(queue, a_big_queue_of_an_ended_session_is_freed_in_slices)
{
    receiver(1, 10, 0);
    leave();
    for (int i = 0; i < 2500; i++) {
        (void)send(1);
    }
    uint64_t fresh = OPEN(f, .node = 1, .conn = 2, .client = "c",
                          .expiry_s = NEVER, .clean = true);
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_SESSION), 1000);
    cr_assert_eq(session_of(f, "c").id, fresh);
    struct machine_session out;
    cr_assert(!machine_session_by_id(f->m[0], s, &out));
    (void)send(1);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0, "it wants nothing now");
    fixture_reload(f, 0);
    cr_assert_eq(fixture_work(f), 2);
    struct machine_counts counts;
    machine_counts(f->m[0], &counts);
    cr_assert_eq(counts.queued, 0);
    cr_assert_eq(counts.sessions, 1);
    cr_assert_eq(counts.durable_sessions, 1);
}

Test(queue, unsubscribe_lets_what_was_queued_arrive)
{
    receiver(1, 10, 0);
    leave();
    (void)send(1);
    come_back();
    (void)fixture_unsubscribe(f, 1, 1, s, "t");
    leave();
    come_back();
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 1); /* [MQTT-3.10.4-3] */
    (void)send(1);
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 0);
}

/* ---- what was handed over and not sent waits again */

static void expect_delivery(size_t n, uint64_t seq, bool dup)
{
    const struct effect *e = effect_at(f, EFFECT_DELIVER, n);
    cr_assert_eq(e->seq, seq, "delivery %zu is %llu", n,
                 (unsigned long long)e->seq);
    cr_assert_eq(e->dup, dup, "delivery %zu", n);
}

Test(queue, what_was_not_sent_waits_again)
{
    receiver(1, 10, 0);
    for (int i = 0; i < 5; i++) {
        (void)send(1);
    }
    leave_before(3);
    cr_assert_eq(session_of(f, "c").inflight, 2);
    cr_assert_eq(session_of(f, "c").queued, 3);
    fixture_check(f);
}

/* [MQTT-3.3.1-1]: DUP is for what may have been sent. */
Test(queue, dup_is_only_for_what_may_have_been_sent)
{
    receiver(1, 10, 0);
    for (int i = 0; i < 5; i++) {
        (void)send(1);
    }
    leave_before(3);
    fixture_reload(f, 0);
    come_back();
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 5);
    for (size_t i = 0; i < 5; i++) {
        expect_delivery(i, i + 1, i < 2);
    }
}

Test(queue, a_connection_that_sent_nothing_leaves_no_dup)
{
    receiver(2, 10, 0);
    (void)send(2);
    (void)send(2);
    leave_before(1);
    cr_assert_eq(session_of(f, "c").inflight, 0);
    cr_assert_eq(session_of(f, "c").queued, 2);
    come_back();
    expect_delivery(0, 1, false);
    expect_delivery(1, 2, false);
}

Test(queue, when_it_is_not_known_all_may_have_been_sent)
{
    receiver(1, 10, 0);
    (void)send(1);
    (void)send(1);
    leave_before(0);
    cr_assert_eq(session_of(f, "c").inflight, 2);
    come_back();
    expect_delivery(0, 1, true);
    expect_delivery(1, 2, true);
}

Test(queue, a_number_beyond_what_was_handed_over_is_all_of_it)
{
    receiver(1, 10, 0);
    (void)send(1);
    leave_before(UINT64_MAX);
    cr_assert_eq(session_of(f, "c").inflight, 1);
    come_back();
    expect_delivery(0, 1, true);
    (void)send(1);
    expect_delivery(0, 2, false);
}

/* The second connection sent less than the first. */
Test(queue, what_an_earlier_connection_sent_stays_sent)
{
    receiver(1, 10, 0);
    for (int i = 0; i < 4; i++) {
        (void)send(1);
    }
    leave_before(4);
    come_back();
    leave_before(2);
    fixture_reload(f, 0);
    come_back();
    for (size_t i = 0; i < 4; i++) {
        expect_delivery(i, i + 1, i < 3);
    }
    leave_before(1);
    come_back();
    for (size_t i = 0; i < 4; i++) {
        expect_delivery(i, i + 1, i < 3);
    }
}

Test(queue, what_a_lost_node_was_handed_may_have_been_sent)
{
    receiver(1, 10, 0);
    (void)send(1);
    (void)send(1);
    fixture_down(f, 1, 1);
    (void)fixture_work(f);
    fixture_up(f, 1, 2);
    f->at.incarnation = 2;
    come_back();
    expect_delivery(0, 1, true);
    expect_delivery(1, 2, true);
    leave_before(1);
    come_back();
    expect_delivery(0, 1, true);
    expect_delivery(1, 2, true);
}

/* … also when the client comes back before what the node left is settled. */
Test(queue, what_a_lost_node_was_handed_is_not_forgotten_by_a_new_owner)
{
    receiver(1, 10, 0);
    (void)send(1);
    (void)send(1);
    fixture_down(f, 1, 1);
    cr_assert_eq(
        OPEN(f, .node = 2, .conn = 2, .client = "c", .expiry_s = NEVER), s);
    expect_delivery(0, 1, true);
    (void)CLOSE(f, .node = 2, .conn = 2, .session = s, .unsent_from = 1);
    (void)OPEN(f, .node = 2, .conn = 3, .client = "c", .expiry_s = NEVER);
    expect_delivery(0, 1, true);
    expect_delivery(1, 2, true);
}

Test(queue, expiry_applies_again_to_what_was_not_sent)
{
    receiver(1, 10, 0);
    for (int i = 0; i < 3; i++) {
        (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 1, .expiry_s = 1);
    }
    (void)send(1);
    leave_before(2);
    f->at.stamp_ms += 2000;
    come_back();
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 2);
    expect_delivery(0, 1, true);
    expect_delivery(1, 4, false);
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_EXPIRED), 2);
}

Test(queue, what_was_not_sent_counts_against_the_limit_again)
{
    receiver(1, 10, 2);
    for (int i = 0; i < 3; i++) {
        (void)send(1);
    }
    leave_before(2);
    (void)send(1);
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_QUEUE_FULL), 1);
    come_back();
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 3);
}

Test(queue, what_was_not_sent_and_is_finished_does_not_come_again)
{
    receiver(1, 10, 0);
    for (int i = 0; i < 4; i++) {
        (void)send(1);
    }
    /* The owner gave up number 3, which nobody may have. */
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, s, 3, 1);
    leave_before(2);
    cr_assert_eq(session_of(f, "c").inflight, 1);
    cr_assert_eq(session_of(f, "c").queued, 2);
    come_back();
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 3);
    expect_delivery(0, 1, true);
    expect_delivery(1, 2, false);
    expect_delivery(2, 4, false);
    (void)fixture_ack(f, 1, COMMAND_ACK_DONE, s, 1, 4);
    cr_assert_eq(session_of(f, "c").inflight, 0);
}

Test(queue, a_takeover_hands_over_what_was_not_sent)
{
    receiver(2, 10, 0);
    (void)send(2);
    (void)send(2);
    (void)OPEN(f, .node = 2, .conn = 2, .client = "c", .expiry_s = NEVER);
    leave_before(2);
    cr_assert_eq(effect_at(f, EFFECT_DELIVER, 0)->node, 2);
    expect_delivery(0, 1, true);
    expect_delivery(1, 2, false);
}

Test(queue, what_has_expired_makes_room)
{
    receiver(1, 10, 2);
    leave();
    for (int i = 0; i < 2; i++) {
        (void)PUBLISH(f, .topic = "t", .payload = "x", .qos = 1, .expiry_s = 1);
    }
    (void)send(1);
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_QUEUE_FULL), 1);
    f->at.stamp_ms += 2000;
    (void)send(1);
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_EXPIRED), 1);
    (void)send(1);
    (void)send(1);
    cr_assert_eq(dropped_of(f, COUNTER_DELIVERY_DROPPED_QUEUE_FULL), 1);
    come_back();
    cr_assert_eq(effects_of(f, EFFECT_DELIVER), 2);
}
