/* A bridge's session: held topics, dead letters and bounds. */
#include "base/rand.h"
#include "broker/mqtt/bridge_names.h"
#include "broker/mqtt/levels.h"
#include "broker/state/backlog/held_plan.h"
#include "broker/state/model/bridges.h"
#include "tests/broker/state/queue_world.h"

#define CLIENT  "local.up"
#define LETTERS "$share/$bridge.up/#"
#define TOPICS  4U

static uint64_t session;
static unsigned published[TOPICS], forwarded[TOPICS];

static void connect_bridge(void)
{
    struct command c = open_command(&(struct open_options){.conn = ++last_conn,
                                                           .client = CLIENT,
                                                           .expiry_s = NEVER,
                                                           .receive_max = 1});
    c.open.username = bytes_str(BRIDGE_USERNAME);
    (void)fixture_apply(f, 1, &c);
    session = f->session;
}

static void store_record(bool absent)
{
    char name[BRIDGE_SETTING_SIZE];
    struct buf value = {0};
    const struct bridge_record record = {.absent = absent,
                                         .local_id = bytes_str(CLIENT),
                                         .name = bytes_str("up")};
    bridge_record_encode(&value, &record);
    const struct command c = {
        .type = COMMAND_SETTING,
        .setting = {bridge_setting_name(name, record.local_id),
                    buf_bytes(&value)}};
    (void)fixture_apply(f, 1, &c);
    buf_close(&value);
}

static void open_bridge(void)
{
    world_open();
    f->at.level = BRIDGE_LEVEL;
    (void)fixture_setting(f, "queue_head_max", "16");
    connect_bridge();
    store_record(false);
    (void)SUBSCRIBE(f, .node = 1, .conn = last_conn, .session = session,
                    .filter = "#", .qos = 1);
}

TestSuite(held_topics, .init = open_bridge, .fini = world_close);

/* A topic is one digit, and its payloads count from 0. */
static uint8_t publish_on(unsigned topic)
{
    char payload[16];
    const char name[] = {(char)('0' + topic), '\0'};
    (void)snprintf(payload, sizeof payload, "%u", published[topic]);
    uint8_t reason =
        PUBLISH(f, .topic = name, .payload = payload, .qos = 1).reason;
    published[topic] += reason == 0;
    return reason;
}

struct flight {
    unsigned topic;
    size_t count;
    uint64_t seqs[QUEUE_WINDOW_MIN];
    unsigned numbers[QUEUE_WINDOW_MIN];
};

static bool note_flight(void *ctx, const struct machine_queued *q)
{
    struct flight *flight = ctx;
    char payload[64];
    if (q->inflight && message_topic(q->message).p[0] == '0' + flight->topic) {
        effect_text(payload, message_payload(q->message));
        flight->seqs[flight->count] = q->seq;
        flight->numbers[flight->count++] = (unsigned)strtoul(payload, NULL, 10);
    }
    return true;
}

static struct flight flight_of(unsigned topic)
{
    struct flight flight = {.topic = topic};
    machine_queue_list(f->m[0], session, 0, note_flight, &flight);
    return flight;
}

/* Lists the topic's messages in flight, except the one at index `omitted`. */
static struct machine_result request(enum command_bridge_action action,
                                     unsigned topic, size_t omitted)
{
    const struct flight flight = flight_of(topic);
    struct buf ids = {0};
    for (size_t i = 0; i < flight.count; i++) {
        if (i != omitted) {
            buf_add_u16(&ids, command_delivery_id(flight.seqs[i]));
        }
    }
    const struct command c = {.type = COMMAND_BRIDGE,
                              .bridge = {action, session, last_conn,
                                         buf_bytes(&ids), bytes_str("bad")}};
    struct machine_result result = fixture_apply(f, 1, &c);
    buf_close(&ids);
    return result;
}

/* Acknowledges messages, which must be the topic's next ones. */
static void forward(unsigned topic, size_t max)
{
    const struct flight flight = flight_of(topic);
    for (size_t i = 0; i < flight.count && i < max; i++) {
        cr_assert_eq(flight.numbers[i], forwarded[topic]++);
        (void)fixture_ack(f, 1, COMMAND_ACK_DONE, session, flight.seqs[i], 1);
    }
}

static void lead(void)
{
    f->at.stamp_ms += 400;
    held_plan_grant(f->m[1], session, f->at.stamp_ms, 1);
    (void)fixture_refill_once(f);
}

static struct bridge_backlog backlog(void)
{
    return bridge_backlog_of(f->m[1], session);
}

static void forward_all(void)
{
    for (unsigned round = 0; backlog().messages > 0; round++) {
        cr_assert_lt(round, 2000);
        lead();
        forward(round % TOPICS, SIZE_MAX);
    }
    cr_assert_arr_eq(forwarded, published, sizeof published);
    cr_assert_eq(fixture_backlog(f).lanes, 0);
    fixture_check(f);
}

Test(held_topics, each_topic_keeps_its_order_whatever_is_held)
{
    struct rand random;
    uint64_t most_held = 0;
    rand_seed(&random, 1);
    for (unsigned step = 1; step <= 6000; step++) {
        unsigned topic = (unsigned)rand_below(&random, TOPICS);
        uint64_t draw = rand_below(&random, 100);
        if (draw < 80 || step % 2000 < 400) {
            cr_assert_eq(publish_on(topic), 0);
        } else if (draw < 82) {
            (void)request(COMMAND_BRIDGE_HOLD, topic, rand_below(&random, 40));
        } else if (draw < 90) {
            forward(topic, rand_below(&random, 60));
        } else {
            lead();
        }
        if (step % 700 == 0) {
            (void)CLOSE(f, .node = 1, .conn = last_conn, .session = session);
            fixture_check(f);
            connect_bridge();
        }
        most_held = backlog().held_messages > most_held
                        ? backlog().held_messages
                        : most_held;
    }
    cr_assert_gt(most_held, 100);
    forward_all();
}

Test(held_topics, a_held_topic_lets_the_others_pass)
{
    for (unsigned i = 0; i < 1000; i++) {
        (void)publish_on(0);
    }
    (void)publish_on(1);
    cr_assert_eq(flight_of(1).count, 0);
    (void)request(COMMAND_BRIDGE_HOLD, 0, 0);
    (void)fixture_refill(f);
    cr_assert_eq(flight_of(1).count, 1);
    cr_assert_eq(backlog().held_messages, 999);
    cr_assert_eq(session_of(f, CLIENT).queued, 999);
    forward_all();
}

Test(held_topics, only_a_held_topic_misses_messages_at_the_bound)
{
    (void)fixture_setting(f, "backlog_bytes_max", "4000");
    (void)publish_on(0);
    (void)request(COMMAND_BRIDGE_HOLD, 0, SIZE_MAX);
    while (publish_on(0) == 0) {
        cr_assert_lt(published[0], 200);
    }
    cr_assert_eq(publish_on(1), 0);
    forward_all();
}

Test(held_topics, they_end_with_their_session)
{
    (void)publish_on(0);
    (void)request(COMMAND_BRIDGE_HOLD, 0, SIZE_MAX);
    (void)CLOSE(f, .node = 1, .conn = last_conn, .session = session,
                .expiry_set = true);
    fixture_check(f);
    (void)fixture_refill(f);
    cr_assert_eq(fixture_backlog(f).lanes, 0);
}

Test(held_topics, a_request_of_an_earlier_connection_is_ignored)
{
    (void)publish_on(0);
    last_conn++;
    cr_assert(request(COMMAND_BRIDGE_REJECT, 0, SIZE_MAX).ignored);
    forward_all();
}

Test(held_topics, a_dead_letter_outlasts_any_policy_and_returns_to_the_bridge)
{
    cr_assert_not(
        fixture_setting(f, "shared_group", "dead_letter_max_age_s=1").ignored);
    (void)publish_on(0);
    (void)request(COMMAND_BRIDGE_REJECT, 0, SIZE_MAX);
    f->at.stamp_ms += 100000;
    (void)fixture_refill(f);
    cr_assert_eq(backlog().messages, 0);
    cr_assert_eq(read_letters(LETTERS), 1);
    cr_assert_eq(request_letters(LETTERS, true, 0).reason, 0);
    (void)fixture_refill(f);
    forward_all();
}
