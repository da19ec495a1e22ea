/* A sender, with a broker that answers each packet in the next tick. */
#include "base/rand.h"
#include "broker/bridge/sender.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define TICK_MS  50U
#define MESSAGES 8000U

enum { CLOSE = 0x100, IGNORE };

static struct peer peer;
static struct sender sender;
static struct rand chance;
/* A reason code, CLOSE or IGNORE. Messages are numbered from 1. */
static unsigned (*verdict)(const struct packet_publish *m, unsigned number);
static unsigned refusal, added, arrivals, closes, ends[TRANSFER_GIVEN_UP + 1];
static struct {
    unsigned arrival; /* its rank; 0: it has not arrived */
    bool retained, ended;
} messages[MESSAGES + 1];

static void on_ended(void *ctx, struct transfer *t, enum transfer_end end)
{
    if (t->source != 0) {
        cr_assert_not(messages[t->source].ended);
        cr_assert(end != TRANSFER_ACCEPTED || messages[t->source].arrival > 0);
        messages[t->source].ended = true;
    }
    ends[end]++;
    transfer_destroy(t);
}

static void on_blocked(void *ctx, const struct transfer *t, const char *error)
{
}

static unsigned refuse_bad(const struct packet_publish *m, unsigned number)
{
    return m->topic.p[0] == 'b' ? refusal : 0;
}

static unsigned refuse_first(const struct packet_publish *m, unsigned number)
{
    return number == 1 ? refusal : 0;
}

static void setup(void)
{
    static const struct sender_events events = {on_ended, on_blocked};
    peer = (struct peer){.side = SIDE_REMOTE,
                         .state = PEER_UP,
                         .now_ms = 1000,
                         .hello.version = MQTT_5_0,
                         .terms = {.qos1 = true,
                                   .retain = true,
                                   .receive_max = UINT16_MAX,
                                   .packet_max = 1000}};
    sender_init(&sender, &peer, &events, NULL);
    sender.has_disk = true;
    verdict = refuse_bad;
    refusal = REASON_QUOTA_EXCEEDED;
    rand_seed(&chance, 1);
}

static void teardown(void)
{
    sender_close(&sender);
    buf_close(&peer.out);
}

TestSuite(sender, .init = setup, .fini = teardown, .timeout = 60);

static void add_sized(const char *topic, size_t size)
{
    uint8_t payload[2000] = {0};
    cr_assert_lt(added, MESSAGES);
    (void)bytes_put_u16(payload, (uint16_t)++added);
    const struct message_parts parts = {.topic = bytes_str(topic),
                                        .payload = bytes_of(payload, size),
                                        .retain = true};
    struct transfer *t = transfer_create(message_create(&parts), parts.topic);
    t->source = added;
    sender_add(&sender, t);
}

static void add(const char *topic, unsigned count)
{
    while (count-- > 0) {
        add_sized(topic, 2);
    }
}

/* False if the broker closes the connection. */
static bool answer(const struct packet_header *h, struct bytes body)
{
    struct packet_publish m;
    if (h->type == PACKET_PINGREQ) {
        peer.pongs++;
        return true;
    }
    cr_assert_eq(packet_publish_decode(&m, h, MQTT_5_0, body, true), 0);
    struct reader payload = reader_of(m.payload);
    unsigned number = reader_u16(&payload);
    unsigned reason = verdict(&m, number);
    if (reason == 0) {
        messages[number].arrival = ++arrivals;
        messages[number].retained = m.retain;
    }
    if (reason < CLOSE) {
        sender_on_puback(&sender, m.id, (uint8_t)reason);
    }
    return reason != CLOSE;
}

static void run(uint64_t ms)
{
    for (uint64_t end_ms = peer.now_ms + ms; peer.now_ms < end_ms;) {
        bool is_open = true;
        struct packet_header h;
        peer.now_ms += TICK_MS;
        for (size_t at = 0; is_open && at < peer.out.len;
             at += h.size + h.remaining) {
            const uint8_t *p = peer.out.data + at;
            (void)packet_header_decode(&h, p, peer.out.len - at, NULL);
            is_open = answer(&h, bytes_of(p + h.size, h.remaining));
        }
        buf_clear(&peer.out);
        if (!is_open || !sender_step(&sender)) {
            closes++;
            buf_clear(&peer.out);
            peer.pongs = peer.pings;
            sender_on_down(&sender, "closed");
        }
    }
}

static void run_with_bystander(unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        add("good", 1);
        run(1000);
    }
}

static void expect_in_order(unsigned from, unsigned to)
{
    cr_assert_gt(messages[from].arrival, 0);
    for (unsigned i = from; i < to; i++) {
        cr_assert_lt(messages[i].arrival, messages[i + 1].arrival, "%u", i);
    }
}

Test(sender, a_broker_that_refuses_everything_costs_no_message)
{
    static const unsigned ways[] = {REASON_NOT_AUTHORIZED,
                                    REASON_QUOTA_EXCEEDED, CLOSE, IGNORE};
    for (size_t i = 0; i < sizeof ways / sizeof *ways; i++) {
        refusal = ways[i];
        add("bad", 50);
        add("bad too", 1);
        run(UINT64_C(2) * 3600 * 1000);
        refusal = 0;
        run(200000);
        cr_assert_eq(ends[TRANSFER_ACCEPTED], added, "0x%x", ways[i]);
    }
}

Test(sender, a_full_topic_keeps_its_order_and_stops_no_other)
{
    add("bad", 300);
    run_with_bystander(600);
    cr_assert_eq(ends[TRANSFER_ACCEPTED], 600);
    refusal = 0;
    run(10000);
    expect_in_order(1, 300);
}

static unsigned accept_slowly(const struct packet_publish *m, unsigned number)
{
    static uint64_t room_ms;
    if (m->topic.p[0] != 'b' || peer.now_ms < room_ms) {
        return refuse_bad(m, number);
    }
    room_ms = peer.now_ms + 15000;
    return 0;
}

Test(sender, a_slow_consumer_costs_no_message)
{
    sender.has_disk = false;
    verdict = accept_slowly;
    add("bad", 20);
    run_with_bystander(450);
    expect_in_order(1, 20);
}

Test(sender, a_full_topic_is_given_up_after_an_hour)
{
    add("bad", 3);
    run_with_bystander(3590);
    cr_assert_eq(ends[TRANSFER_GIVEN_UP], 0);
    run_with_bystander(40);
    cr_assert_eq(ends[TRANSFER_GIVEN_UP], 3);
}

static unsigned refuse_large(const struct packet_publish *m, unsigned number)
{
    return m->payload.len > 2 ? refusal : 0;
}

Test(sender, incoming_messages_wait_for_room_without_a_time_limit)
{
    peer.side = SIDE_LOCAL;
    sender.has_disk = false;
    verdict = refuse_large;
    add_sized("full", 500);
    add_sized("full", 500);
    run(1000);
    add("full", 1);
    run_with_bystander(4000);
    cr_assert_eq(ends[TRANSFER_GIVEN_UP], 0);
    cr_assert_eq(ends[TRANSFER_ACCEPTED], 4000);
    refusal = 0;
    run(10000);
    expect_in_order(1, 3);
}

Test(sender, a_message_that_closes_the_connection_does_not_stop_its_topic)
{
    verdict = refuse_first;
    refusal = CLOSE;
    add("t", 20);
    run(25000);
    cr_assert_eq(ends[TRANSFER_GIVEN_UP], 1);
    expect_in_order(2, 20);
    cr_assert_leq(closes, 10);
}

Test(sender, a_message_that_is_never_answered_is_given_up)
{
    refusal = IGNORE;
    add("bad", 1);
    run_with_bystander(120);
    cr_assert_eq(ends[TRANSFER_GIVEN_UP], 1);
    expect_in_order(2, added);
}

Test(sender, a_message_that_never_fits_is_given_up_in_the_end)
{
    verdict = refuse_first;
    add_sized("t", 500);
    add_sized("t", 2000);
    run(1000);
    cr_assert_eq(ends[TRANSFER_GIVEN_UP], 1, "beyond the packet size");
    add("t", 5);
    run(3590000);
    cr_assert_eq(arrivals, 0, "the queue may just be full");
    run(20000);
    cr_assert_eq(ends[TRANSFER_GIVEN_UP], 2);
    expect_in_order(3, 7);
}

Test(sender, a_retry_does_not_replace_a_newer_retained_value)
{
    verdict = refuse_first;
    add("t", 2);
    run(1000);
    verdict = refuse_bad;
    add("bad", 1);
    add("bad too", 1);
    run(1000);
    sender_supersede(&sender, bytes_str("bad"));
    refusal = 0;
    run(5000);
    cr_assert_eq(ends[TRANSFER_ACCEPTED], 4);
    cr_assert(!messages[1].retained && messages[2].retained);
    cr_assert(!messages[3].retained && messages[4].retained);
}

Test(sender, an_ordinary_cut_keeps_the_order_across_topics)
{
    add("x", 1);
    buf_clear(&peer.out);
    sender_on_down(&sender, "cut");
    add("y", 1);
    add("x", 1);
    run(1000);
    expect_in_order(1, 3);
}

Test(sender, the_receive_maximum_holds_when_the_source_reconnects)
{
    peer.terms.receive_max = 5;
    add("t", 10);
    size_t sent = peer.out.len;
    sender_forget(&sender, SIDE_LOCAL);
    add("t", 10);
    cr_assert_eq(peer.out.len, sent);
    run(1000);
    cr_assert_eq(arrivals, 15);
}

Test(sender, a_distant_broker_gets_a_backlog_in_few_round_trips)
{
    add("t", MESSAGES);
    run(UINT64_C(3) * TICK_MS);
    expect_in_order(1, MESSAGES);
}

Test(sender, a_crowd_leaves_from_the_end_of_its_topic)
{
    struct buf ids = {0};
    add("bad", 3000);
    run(TICK_MS);
    cr_assert(sender_is_crowded(&sender));
    sender_begin_hold(&sender, &ids);
    refusal = 0;
    run(10000);
    cr_assert_eq(arrivals + ids.len / 2, 3000);
    sender_end_hold(&sender, bytes_of(ids.data, 2000)); /* the newest 1,000 */
    run(10000);
    cr_assert_eq(ends[TRANSFER_HELD], 1000);
    expect_in_order(1, 2000);
    buf_close(&ids);
}

Test(sender, without_a_disk_a_crowd_is_given_up_but_not_at_once)
{
    sender.has_disk = false;
    add("bad", 3000);
    run(25000);
    sender_shed(&sender, true);
    run(10000);
    sender_shed(&sender, false);
    cr_assert_eq(ends[TRANSFER_GIVEN_UP], 0);
    sender_shed(&sender, true);
    cr_assert_eq(ends[TRANSFER_GIVEN_UP], 2999);
}

static unsigned fail_at_random(const struct packet_publish *m, unsigned number)
{
    static const unsigned ways[] = {
        REASON_NOT_AUTHORIZED, REASON_QUOTA_EXCEEDED, CLOSE, CLOSE, IGNORE};
    uint64_t draw = rand_below(&chance, number % 50 == 0 ? 5 : 60);
    return draw < 5 ? ways[draw] : 0;
}

Test(sender, every_message_ends_once_whatever_the_broker_does)
{
    struct buf ids = {0};
    verdict = fail_at_random;
    while (added < MESSAGES - 20) {
        char topic[16];
        (void)snprintf(topic, sizeof topic, "t/%u",
                       (unsigned)rand_below(&chance, 30));
        add(topic, (unsigned)rand_below(&chance, 20));
        run(rand_below(&chance, 3000));
        if (rand_below(&chance, 20) == 0) {
            sender_end_hold(&sender, bytes_of(ids.data, ids.len / 2));
            buf_clear(&ids);
            sender_begin_hold(&sender, &ids);
        }
    }
    sender_end_hold(&sender, (struct bytes){0});
    verdict = refuse_bad;
    run(600000);
    cr_assert_eq(ends[TRANSFER_ACCEPTED] + ends[TRANSFER_HELD] +
                     ends[TRANSFER_GIVEN_UP],
                 added);
    cr_assert_eq(sender.bytes + sender.slow_count + sender.retries +
                     sender.topics.count + sender.by_id.count,
                 0);
    buf_close(&ids);
}

Test(sender, the_wait_for_an_acknowledgement_doubles_up_to_64_seconds)
{
    refusal = IGNORE;
    add("bad", 1);
    run(600000);
    cr_assert_eq(sender.ack_timeout_ms, 64000);
    unsigned before = closes;
    run(640000);
    cr_assert(closes >= before + 5 && closes <= before + 10, "%u",
              closes - before);
}
