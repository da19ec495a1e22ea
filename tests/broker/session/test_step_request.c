/* From a PUBLISH to a STEP command, also past a plugin's hook. */
#include "harness.h"

#include "broker/mqtt/levels.h"
#include "broker/mqtt/step.h"

static struct buf properties;
static const char *hook_key;   /* the hook's only property; NULL: none */
static const char *hook_topic; /* NULL: it stays */

static void tear_down(void)
{
    buf_close(&properties);
    rig_teardown();
}

TestSuite(step_request, .init = rig_setup, .fini = tear_down);

static const struct buf *with(const char *name, const char *value)
{
    property_put_pair(&properties, bytes_str(name), bytes_str(value));
    return &properties;
}

Test(step_request, a_key_takes_the_log_and_the_next_message_has_none)
{
    struct client *c = connected(MQTT_5_0, "c");
    publish(c, "t", "x", 1, 1);
    expect_ack(c, PACKET_PUBACK, 1, REASON_NO_MATCHING_SUBSCRIBERS);
    for (uint16_t id = 2; id < 4; id++) {
        publish(c, "$dedup/k/t", "x", 1, id);
        expect_ack(c, PACKET_PUBACK, id, 0);
    }
    const struct command_publish *p = &last_proposed(COMMAND_STEP)->publish;
    cr_assert(bytes_equal_str(p->message.topic, "t"));
    cr_assert(
        bytes_equal(p->message.properties, buf_bytes(with("dedup-id", "k"))));
    publish(c, "t", "x", 1, 4);
    expect_ack(c, PACKET_PUBACK, 4, REASON_NO_MATCHING_SUBSCRIBERS);
    cr_assert_eq(count_proposed(COMMAND_STEP), 2);
}

Test(step_request, a_guard_does_not_finish_its_job)
{
    struct client *c = connected(MQTT_5_0, "c");
    const struct buf *guard = with("if-job-unfinished", "7");
    publish_with(c, "t", "x", 1, 2, true, guard);
    const struct command_step *step =
        &last_proposed(COMMAND_STEP)->publish.step;
    cr_assert(step->job == 7 && step->keeps_job);
}

Test(step_request, a_will_with_a_condition_is_refused)
{
    struct client *c = client_new(MQTT_5_0);
    struct packet_connect p = connect_of(MQTT_5_0, "c");
    p.has_will = true;
    p.will_topic = bytes_str("w");
    p.will_properties.raw = buf_bytes(with("job-ack", "1"));
    client_connect(c, &p);
    expect_connack(c, REASON_TOPIC_NAME_INVALID, NULL);
}

static uint8_t has_publish_hook(void *ctx, unsigned listener)
{
    return 1U << SESSION_HOOK_PUBLISH;
}

static bool hook(void *ctx, const struct session_identity *who,
                 struct session_message *m, struct buf *parts)
{
    cr_assert(bytes_equal_str(m->topic, "t"), "it sees no prefix");
    buf_clear(&parts[2]);
    property_put_pair(&parts[2], bytes_str(hook_key != NULL ? "dedup-id" : "a"),
                      bytes_str(hook_key));
    m->properties = buf_bytes(&parts[2]);
    m->topic = hook_topic != NULL ? bytes_str(hook_topic) : m->topic;
    return true;
}

static struct client *hooked_client(void)
{
    rig.host.access.hooks = has_publish_hook;
    rig.host.access.publish = hook;
    return connected(MQTT_5_0, "c");
}

Test(step_request, a_plugin_cannot_remove_a_condition)
{
    struct client *c = hooked_client();
    publish_with(c, "$dedup/k/t", "x", 1, 1, false, with("job-ack", "7"));
    const struct command_step *step =
        &last_proposed(COMMAND_STEP)->publish.step;
    cr_assert(step->job == 7 && command_step_has_key(step));
}

Test(step_request, a_plugin_can_add_a_key_but_not_alter_one)
{
    struct client *c = hooked_client();
    hook_key = "other";
    publish(c, "$dedup/k/t", "x", 1, 1);
    expect_ack(c, PACKET_PUBACK, 1, REASON_TOPIC_NAME_INVALID);
    cr_assert_eq(count_proposed(COMMAND_STEP), 0);
    publish(c, "t", "x", 1, 2);
    hook_key = NULL;
    hook_topic = "$dedup/added/u";
    publish(c, "t", "x", 1, 3);
    cr_assert_eq(count_proposed(COMMAND_STEP), 2);
    cr_assert(bytes_equal_str(
        last_proposed(COMMAND_STEP)->publish.message.topic, "u"));
}
