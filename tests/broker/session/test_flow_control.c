/* Subscribers that lag: backpressure, queue limits, the in-flight window and
 * paced replays. */
#include "harness.h"

#include "base/counter.h"
#include "base/discard.h"
#include "broker/session/flow/backpressure.h"
#include "broker/session/flow/overflow.h"
#include "broker/session/flow/replay.h"
#include "broker/session/pacing/window_control.h"

#define KIB ((size_t)1024)

static char payload[64 * KIB];

static void setup(void)
{
    rig_setup();
    rig.host.limits.queued_max = 0;
    memset(payload, 'x', sizeof(payload) - 1);
}

TestSuite(flow_control, .init = setup, .fini = rig_teardown);

static struct client *subscriber(const char *id, const char *filter, int qos)
{
    struct client *c = connected(MQTT_5_0, id);
    subscribe(c, filter, (uint8_t)qos);
    return c;
}

static struct session_info info_of(const struct client *c)
{
    struct session_info info;
    session_info(c->s, &info);
    return info;
}

/* A message from the log: it has no publisher that could be paused. */
static void arrive(const char *topic, const char *text, uint8_t qos)
{
    give_delivery(&(struct exchange_delivery){
        .kind = EXCHANGE_PUBLISH, .message = message_made(topic, text, qos)});
}

static void pass_ms(uint64_t ms)
{
    rig.host.now_ms += ms;
    rig_turn();
}

Test(flow_control, output_that_the_node_postpones_is_no_lag)
{
    struct client *s = subscriber("s", "t", 0);
    arrive("t", payload, 0);
    s->out.postponed_max = UINT32_MAX;
    for (int i = 0; i < 100; i++) {
        arrive("t", payload, 0);
        pass_ms(LAG_PATIENCE_MS / 10);
    }
    cr_assert_not(s->s->lagging);
    cr_assert_eq(info_of(s).dropped_queue_full, 0);
    s->out.postponed_max = 0; /* its socket is full */
    arrive("t", payload, 0);
    cr_assert_eq(info_of(s).dropped_queue_full, 1);
}

/* Reads all that was sent; acknowledges the first `acks` of it. */
static unsigned consume(struct client *c, unsigned acks)
{
    struct buf out = {0};
    unsigned count = 0;
    for (struct got g = client_next(c); g.h.type == PACKET_PUBLISH;
         g = client_next(c)) {
        struct packet_publish p;
        cr_assert_eq(packet_publish_decode(&p, &g.h, c->version, g.body, false),
                     0);
        if (count++ < acks && p.qos > 0) {
            packet_ack_encode(&out, c->version, PACKET_PUBACK, p.id, 0,
                              (struct bytes){0});
        }
    }
    buf_clear(&c->output);
    c->read = 0;
    client_send(c, &out);
    buf_close(&out);
    return count;
}

static void expect_overflow(struct client *c)
{
    cr_assert(c->closed);
    struct got g;
    do {
        g = client_next(c);
    } while (g.h.type == PACKET_PUBLISH || g.h.type == PACKET_PUBACK);
    cr_assert_eq(g.h.type, PACKET_DISCONNECT);
    cr_assert_eq(g.body.p[0], REASON_QUOTA_EXCEEDED);
    expect_nothing(c);
}

/* ---- limits */

Test(flow_control, a_queue_beyond_its_bytes_ends_the_connection)
{
    rig.host.limits.queued_bytes_max = 200 * KIB;
    struct client *s = subscriber("stuck", "t", 1);
    for (int i = 0; i < 4 + 3; i++) { /* the window, and what fits */
        arrive("t", payload, 1);
    }
    cr_assert_not(s->closed);
    arrive("t", payload, 1);
    expect_overflow(s);
    client_gone(s);
    struct discard_record records[DISCARD_RECORDS_MAX];
    cr_assert_eq(discard_list(0, records), 1);
    cr_assert(bytes_equal_str(bytes_of(records[0].queue, records[0].queue_len),
                              "stuck"));
    cr_assert_eq(records[0].count, 8);
    cr_assert_eq(counter_sum(COUNTER_DELIVERY_DROPPED_QUEUE_FULL), 8);
}

Test(flow_control, the_grace_above_a_message_limit_is_bounded_in_bytes)
{
    rig.host.limits.queued_max = 8;
    struct client *s = subscriber("stuck", "t", 1);
    static char large[512 * KIB];
    memset(large, 'x', sizeof(large) - 1);
    /* One message from each publisher: pausing it afterwards does not help. */
    size_t accepted = 4 + 8 + OVERFLOW_GRACE_BYTES / sizeof(large);
    for (size_t i = 0; i < accepted + 10; i++) {
        publish(connected(MQTT_5_0, "p"), "t", large, 1, 1);
    }
    cr_assert_not(s->closed);
    cr_assert_eq(info_of(s).dropped_queue_full, 10);
}

Test(flow_control, nothing_follows_the_disconnect_of_its_own_publisher)
{
    rig.host.limits.queued_bytes_max = KIB;
    struct client *c = subscriber("c", "t", 1);
    for (uint16_t id = 1; id <= 6; id++) {
        publish(c, "t", payload, 1, id);
    }
    expect_overflow(c);
}

Test(flow_control, the_node_sheds_its_largest_backlog_only)
{
    rig.host.pool.ledger.limit = 2048 * KIB;
    const char *topics[] = {"a", "b", "c"};
    const int messages[] = {10, 15, 10};
    struct client *s[3];
    for (int i = 0; i < 3; i++) {
        s[i] = subscriber(topics[i], topics[i], 1);
        for (int k = 0; k < 4; k++) {
            arrive(topics[i], "fills the window", 1);
        }
        for (int k = 0; k < messages[i]; k++) {
            arrive(topics[i], payload, 1);
        }
    }
    session_host_shed(&rig.host);
    expect_overflow(s[1]);
    client_gone(s[1]);
    session_host_shed(&rig.host);
    cr_assert_not(s[0]->closed || s[2]->closed);
}

Test(flow_control, a_message_for_many_counts_once_for_the_node)
{
    rig.host.pool.ledger.limit = 2048 * KIB;
    struct client *s[40];
    for (int i = 0; i < 40; i++) {
        s[i] = subscriber("s", "t", 1);
    }
    for (int i = 0; i < 14; i++) {
        arrive("t", payload, 1);
    }
    session_host_shed(&rig.host);
    cr_assert_lt(rig.host.pool.ledger.total, 1024 * KIB);
    for (int i = 0; i < 40; i++) {
        cr_assert_not(s[i]->closed);
    }
}

Test(flow_control, a_gap_ends_the_clean_sessions_that_missed_a_message)
{
    struct client *named = subscriber("named", "t/+", 1);
    struct client *other = subscriber("other", "u", 2);
    struct client *qos0 = subscriber("qos0", "#", 0);
    struct client *kept = connected_durable(MQTT_5_0, "kept");
    subscribe(kept, "#", 1);
    give_delivery(&(struct exchange_delivery){
        .kind = EXCHANGE_GAP, .message = message_made("t/1", "", 0)});
    expect_overflow(named);
    cr_assert_not(other->closed);
    give_delivery(&(struct exchange_delivery){.kind = EXCHANGE_GAP});
    expect_overflow(other);
    cr_assert_not(qos0->closed || kept->closed);
}

/* ---- backpressure */

/* For ten seconds the publisher sends as much as it may, up to 32 MB/s, and the
 * subscriber reads 8 MB/s. Returns for how long the publisher was paused. */
static unsigned paused_ms(struct client *publisher, struct client *slow,
                          struct client *healthy)
{
    unsigned paused = 0;
    for (int ms = 0; ms < 10000; ms += 2) {
        if (publisher->held) {
            paused += 2;
        } else {
            publish(publisher, "t", payload, 0, 0);
        }
        if (ms % 8 == 0) {
            size_t bytes = slow->out.bytes;
            outbox_consume(&slow->out, bytes < 64 * KIB ? bytes : 64 * KIB);
        }
        if (healthy != NULL) {
            outbox_consume(&healthy->out, healthy->out.bytes);
        }
        pass_ms(2);
    }
    return paused;
}

Test(flow_control, a_sole_subscriber_paces_its_publisher_and_loses_nothing)
{
    struct client *slow = subscriber("slow", "t", 0);
    cr_assert_gt(paused_ms(connected(MQTT_5_0, "p"), slow, NULL), 7000);
    cr_assert_eq(info_of(slow).dropped_queue_full, 0);
}

Test(flow_control, beside_a_healthy_subscriber_the_slow_one_loses_qos0)
{
    struct client *slow = subscriber("slow", "t", 0);
    struct client *healthy = subscriber("healthy", "t", 0);
    cr_assert_lt(paused_ms(connected(MQTT_5_0, "p"), slow, healthy),
                 SHARED_PAUSE_MS + 10000 / PAUSE_REFILL_RATIO);
    cr_assert_gt(info_of(slow).dropped_queue_full, 0);
    cr_assert_eq(info_of(healthy).dropped_queue_full, 0);
}

Test(flow_control, a_publisher_with_another_topic_is_not_paced)
{
    struct client *slow = subscriber("slow", "t", 0);
    struct client *healthy = subscriber("healthy", "u", 0);
    struct client *p = connected(MQTT_5_0, "p");
    publish(p, "u", "once", 0, 0);
    cr_assert_lt(paused_ms(p, slow, healthy),
                 SHARED_PAUSE_MS + 10000 / PAUSE_REFILL_RATIO);
}

/* ---- the in-flight window */

/* Acknowledges whole windows, one per `round_ms`; returns the last one. */
static unsigned window_after(struct client *s, int rounds, uint64_t round_ms)
{
    unsigned window = 0;
    for (int i = 0; i < rounds; i++) {
        while (info_of(s).queued < 3 * WINDOW_ADAPTIVE_MAX) {
            arrive("t", "x", 1);
        }
        pass_ms(round_ms);
        window = consume(s, UINT32_MAX);
    }
    return window;
}

Test(flow_control, the_window_follows_the_speed_of_the_client)
{
    rig.host.limits.inflight_adaptive = true;
    struct client *s = subscriber("s", "t", 1);
    cr_assert_eq(window_after(s, 1, 1), 4);
    for (int i = 0; i < 40; i++) {
        pass_ms(10);
        send_ack(s, PACKET_PUBACK, expect_publish(s, "t", "x", 1).id, 0);
    }
    cr_assert_eq(info_of(s).inflight_max, 4);
    cr_assert_eq(window_after(s, 12, 1), WINDOW_ADAPTIVE_MAX);
    pass_ms(WINDOW_ROUND_MS + 1);
    cr_assert_eq(consume(s, 1), WINDOW_ADAPTIVE_MAX);
    cr_assert_eq(info_of(s).inflight_max, 4);
    expect_nothing(s);
}

Test(flow_control, the_window_grows_for_a_distant_client)
{
    rig.host.limits.inflight_adaptive = true;
    struct client *s = subscriber("s", "t", 1);
    cr_assert_eq(window_after(s, 12, 150), WINDOW_ADAPTIVE_MAX);
}

Test(flow_control, the_window_starts_small_after_a_pause)
{
    rig.host.limits.inflight_adaptive = true;
    struct client *s = subscriber("s", "t", 1);
    (void)window_after(s, 12, 1);
    while (consume(s, UINT32_MAX) > 0) {
    }
    pass_ms(1000);
    cr_assert_eq(window_after(s, 1, 1), 4);
}

Test(flow_control, the_window_stays_within_receive_maximum)
{
    rig.host.limits.inflight_adaptive = true;
    struct client *s = client_new(MQTT_5_0);
    struct buf properties = {0};
    property_put_u16(&properties, PROPERTY_RECEIVE_MAXIMUM, 50);
    client_connect_with(s, "s", &properties);
    expect_connack(s, 0, NULL);
    subscribe(s, "t", 1);
    cr_assert_eq(window_after(s, 12, 1), 50);
}

Test(flow_control, a_configured_window_is_fixed)
{
    cr_assert_eq(window_after(subscriber("s", "t", 1), 12, 1), 4);
}

Test(flow_control, a_group_member_does_not_hoard)
{
    rig.host.limits.inflight_adaptive = true;
    struct client *s = subscriber("s", "t", 1);
    give_delivery(
        &(struct exchange_delivery){.kind = EXCHANGE_MEMBER,
                                    .conn = s->conn,
                                    .group = 7,
                                    .seq = 1,
                                    .qos = 1,
                                    .message = message_made("job", "x", 1)});
    cr_assert_eq(window_after(s, 12, 1), 4);
}

/* ---- retained messages */

static void give_retained(struct client *c, const char *text, uint8_t qos)
{
    give_delivery(
        &(struct exchange_delivery){.kind = EXCHANGE_RETAINED,
                                    .conn = c->conn,
                                    .qos = qos,
                                    .retain = true,
                                    .message = message_made("t", text, qos)});
}

Test(flow_control, an_update_at_qos0_does_not_overtake_the_retained_message)
{
    struct client *s = subscriber("s", "t", 1);
    for (int i = 0; i < 5; i++) {
        give_retained(s, "old", 1);
    }
    arrive("t", "new", 0);
    cr_assert_eq(consume(s, 4), 4);
    expect_publish(s, "t", "old", 1);
    expect_publish(s, "t", "new", 0);
}

/* Subscribes to "t", whose replay has more slices after the SUBACK. */
static struct client *replaying_subscriber(uint8_t qos)
{
    struct client *c = connected(MQTT_5_0, "s");
    rig.manual = true;
    send_subscribe(
        c, 9, &(struct packet_filter){.filter = bytes_str("t"), .qos = qos}, 1,
        0);
    struct inbox_item *suback = rig_take_type(EXCHANGE_SUBSCRIBE);
    struct exchange_replay *x = exchange_replay_create(c->conn, REPLAY_NOTICE);
    x->seen = 1;
    x->status.oldest = 1;
    rig_answer(&x->item);
    rig_answer(suback);
    expect_reasons(c, PACKET_SUBACK, 9, &qos, 1);
    return c;
}

static struct exchange_replay *expect_request(enum exchange_replay_kind kind)
{
    struct exchange_replay *x = container_of(rig_take_type(EXCHANGE_REPLAY),
                                             struct exchange_replay, item);
    cr_assert_eq(x->kind, kind);
    return x;
}

static void answer_lookup(void)
{
    struct exchange_replay *x = expect_request(REPLAY_LOOKUP);
    x->status = (struct exchange_replay_status){.oldest = 1, .started = true};
    rig_answer(&x->item);
}

Test(flow_control, a_replay_without_progress_holds_a_message_for_a_second)
{
    struct client *s = replaying_subscriber(0);
    arrive("t", "live", 0);
    pass_ms(REPLAY_STALL_MS - 100);
    cr_assert_null(rig_take());
    pass_ms(100);
    expect_nothing(s);
    answer_lookup();
    expect_publish(s, "t", "live", 0);
}

Test(flow_control, a_slow_replay_holds_a_message_for_a_limited_time)
{
    struct client *s = replaying_subscriber(0);
    arrive("t", "live", 0);
    for (unsigned ms = 0; ms < REPLAY_HOLD_MS; ms += 500) {
        cr_assert_null(rig_take());
        give_retained(s, "old", 0);
        expect_publish(s, "t", "old", 0);
        pass_ms(500);
    }
    answer_lookup();
    expect_publish(s, "t", "live", 0);
}

Test(flow_control, a_lookup_without_an_answer_does_not_hold_a_message)
{
    struct client *s = replaying_subscriber(0);
    arrive("t", "live", 0);
    pass_ms(REPLAY_STALL_MS);
    pass_ms(REPLAY_STALL_MS);
    expect_publish(s, "t", "live", 0);
}

Test(flow_control, a_hold_ends_before_the_queue_limit_and_drops_nothing)
{
    rig.host.limits.queued_max = 8;
    struct client *s = replaying_subscriber(1);
    for (int i = 0; i < 40; i++) {
        arrive("t", "live", 1);
    }
    answer_lookup();
    answer_lookup();
    for (int i = 0; i < 10; i++) {
        cr_assert_eq(consume(s, 4), 4);
    }
}

Test(flow_control, the_next_slice_is_requested_when_the_client_has_read)
{
    struct client *s = replaying_subscriber(0);
    for (int i = 0; i < 20; i++) {
        give_retained(s, payload, 0);
    }
    struct exchange_replay *x = exchange_replay_create(s->conn, REPLAY_NOTICE);
    x->status = (struct exchange_replay_status){.oldest = 1, .has_slice = true};
    rig_answer(&x->item);
    cr_assert_null(rig_take());
    unsigned received = consume(s, 0);
    while (s->out.awaited) {
        session_writable(s->s);
        received += consume(s, 0);
    }
    cr_assert_eq(received, 20);
    rig_answer(&expect_request(REPLAY_SLICE)->item);
    cr_assert_null(rig_take());
}
