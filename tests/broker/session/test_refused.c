/* A refused message of MQTT 3 is acknowledged only when it is kept. */
#include "harness.h"

#include "broker/mqtt/letter_reason.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/step.h"
#include "broker/session/publish/refusal_pace.h"

static void setup(void)
{
    rig_setup();
    rig.host.level = REFUSED_MESSAGES_LEVEL;
    rig.host.limits.message_size_max = 8;
    rig.host.now_ms += 100000;
    rig.denied_topic = "no";
}

TestSuite(refused, .init = setup, .fini = rig_teardown);

static const struct {
    const char *topic, *payload;
    enum letter_reason reason;
    bool is_final;
} cases[] = {
    {"no", "x", LETTER_NOT_AUTHORIZED, false},
    {"no", "cached", LETTER_NOT_AUTHORIZED, false},
    {"no", "also too large", LETTER_NOT_AUTHORIZED, false},
    {"$queue/no", "x", LETTER_NOT_AUTHORIZED, false},
    {"$dedup/k/no", "x", LETTER_NOT_AUTHORIZED, false},
    {"$delayed/5/no", "x", LETTER_NOT_AUTHORIZED, false},
    {"t", "too large", LETTER_TOO_LARGE, false},
    {"$SYS/x", "x", LETTER_INVALID_TOPIC, true},
    {"$delayed/900", "x", LETTER_INVALID_TOPIC, true},
    {"$job/extend", "x", LETTER_BAD_REQUEST, true},
    {"$job/fail/7", "x", LETTER_BAD_REQUEST, true},
};
#define CASES (sizeof cases / sizeof *cases)

static const struct command_publish *expect_kept(enum letter_reason reason,
                                                 const char *address)
{
    const struct command_publish *p = &last_proposed(COMMAND_PUBLISH)->publish;
    cr_assert(bytes_equal_str(p->address, address), "%s", address);
    cr_assert_eq(p->refusal.reason, reason, "%s", address);
    cr_assert(p->address_error.len > 0 && bytes_equal_str(p->client_id, "c"));
    return p;
}

/* Answers the next batch, which has one command. */
static void answer_with(struct exchange_result result)
{
    struct exchange_batch *b =
        (struct exchange_batch *)rig_take_type(EXCHANGE_BATCH);
    cr_assert(b != NULL && note_commands(buf_bytes(&b->commands)) == 1);
    b->index = ++rig.index;
    b->results = mem_dup(&result, sizeof result);
    session_host_receive(&rig.host, &b->item);
    rig_turn();
}

Test(refused, the_acknowledgement_waits_until_the_message_is_kept)
{
    struct client *c = connected(MQTT_3_1_1, "c");
    rig.manual = true;
    for (size_t i = 0; i < CASES; i++) {
        publish(c, cases[i].topic, cases[i].payload, 1, 1);
        expect_nothing(c);
        answer_with((struct exchange_result){0});
        expect_ack(c, PACKET_PUBACK, 1, 0);
        const struct command_publish *p =
            expect_kept(cases[i].reason, cases[i].topic);
        cr_assert_eq(p->refusal.is_final, cases[i].is_final);
        cr_assert(bytes_equal_str(p->message.payload, cases[i].payload));
    }
}

Test(refused, nothing_is_proposed_below_the_level)
{
    rig.host.level = REFUSED_MESSAGES_LEVEL - 1;
    struct client *c = connected(MQTT_3_1_1, "c");
    for (size_t i = 0; i < CASES; i++) {
        publish(c, cases[i].topic, cases[i].payload, 1, 1);
        expect_ack(c, PACKET_PUBACK, 1, 0);
    }
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 0);
}

Test(refused, mqtt_5_and_qos_0_are_not_kept)
{
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "no", "x", 1, 1);
    expect_ack(c, PACKET_PUBACK, 1, REASON_NOT_AUTHORIZED);
    publish(connected(MQTT_3_1_1, "d"), "no", "x", 0, 0);
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), 0);
}

Test(refused, without_room_there_is_no_acknowledgement)
{
    struct client *c = connected(MQTT_3_1_1, "c");
    rig.publish_reason = REASON_QUOTA_EXCEEDED;
    publish(c, "no", "x", 1, 1);
    expect_closed(c, REASON_QUOTA_EXCEEDED);
}

Test(refused, a_refusal_of_apply_is_kept_with_the_packet_id)
{
    struct client *c = connected_durable(MQTT_3_1_1, "c");
    rig.manual = true;
    publish(c, "$delayed/5;id=n/t", "x", 2, 7);
    answer_with((struct exchange_result){.reason = REASON_TOPIC_NAME_INVALID,
                                         .refusal = STEP_SCHEDULE_OVER});
    expect_nothing(c);
    answer_with((struct exchange_result){0});
    expect_ack(c, PACKET_PUBREC, 7, 0);
    const struct command_publish *p =
        expect_kept(LETTER_BAD_REQUEST, "$delayed/5000ms;id=n/t");
    cr_assert(p->refusal.is_final && p->packet_id == 7);
    cr_assert(bytes_equal_str(p->address_error,
                              step_refusal_text(STEP_SCHEDULE_OVER)));
}

Test(refused, a_delivered_message_is_acknowledged_even_without_room)
{
    struct client *c = connected_durable(MQTT_3_1_1, "c");
    rig.manual = true;
    publish_with(c, "t", "x", 2, 7, true, NULL);
    answer_with((struct exchange_result){.reason = REASON_QUOTA_EXCEEDED,
                                         .routed = true,
                                         .only_unretained = true});
    expect_nothing(c);
    answer_with((struct exchange_result){.reason = REASON_QUOTA_EXCEEDED});
    expect_ack(c, PACKET_PUBREC, 7, 0);
    cr_assert_eq(expect_kept(LETTER_NOT_RETAINED, "t")->packet_id, 0);
}

Test(refused, a_flood_waits_for_its_rate_and_holds_up_no_other_connection)
{
    enum { SIZE = 512 << 10 };
    static char large[SIZE + 1];
    memset(large, 'x', SIZE);
    struct client *c = connected(MQTT_3_1_1, "c");
    unsigned burst = REFUSAL_BYTES_PER_S / SIZE * REFUSAL_BURST_MS / 1000;
    for (unsigned i = 0; i < burst; i++) {
        publish(c, "no", large, 1, 1);
        expect_ack(c, PACKET_PUBACK, 1, 0);
    }
    struct client *again = connected(MQTT_3_1_1, "again");
    publish(again, "no", large, 1, 2);
    expect_nothing(again);
    for (unsigned i = 0; i < 2; i++) {
        publish(c, "no", "small", 1, 3);
        expect_ack(c, PACKET_PUBACK, 3, 0);
    }
    rig.host.now_ms += 1000;
    rig_turn();
    expect_ack(again, PACKET_PUBACK, 2, 0);
    cr_assert_eq(count_proposed(COMMAND_PUBLISH), burst + 3);
}
