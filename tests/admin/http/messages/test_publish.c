#include "admin/http/messages/publish.h"

#include "broker/mqtt/message.h"
#include "broker/mqtt/property.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

static struct api_message message;
static json_t *object;
static struct api_limits limits;

static void reset(void)
{
    limits =
        (struct api_limits){.packet_size_max = 1000, .retain_available = true};
}

static const char *parse(const char *text)
{
    object = json_loads(text, JSON_ALLOW_NUL, NULL);
    cr_assert_not_null(object, "%s", text);
    return api_message_parse(&message, object, &limits);
}

static void forget(void)
{
    api_message_close(&message);
    json_decref(object);
}

TestSuite(publish, .init = reset, .fini = forget);

Test(publish, a_short_message_has_defaults)
{
    cr_assert_null(parse("{\"topic\":\"a/b\",\"payload\":\"hi\"}"));
    const struct command_publish *p = &message.command.publish;
    cr_assert_eq(message.command.type, COMMAND_PUBLISH);
    cr_assert(bytes_equal_str(p->message.topic, "a/b"));
    cr_assert(bytes_equal_str(p->message.payload, "hi"));
    cr_assert_eq(p->message.qos, 0);
    cr_assert_not(p->message.retain);
    cr_assert_not(p->delayed);
    cr_assert_eq(p->expiry_s, UINT32_MAX);
    cr_assert_eq(p->message.properties.len, 0);
}

Test(publish, properties_are_encoded_as_mqtt_has_them)
{
    cr_assert_null(parse(
        "{\"topic\":\"a\",\"payload\":\"aGk=\",\"payload_encoding\":\"base64\","
        "\"qos\":2,\"retain\":true,\"properties\":{\"content_type\":\"ct\","
        "\"payload_format_indicator\":1,\"message_expiry_interval\":30,"
        "\"response_topic\":\"r/t\",\"correlation_data\":\"cd\","
        "\"user_properties\":{\"k\":\"v\"}}}"));
    const struct command_publish *p = &message.command.publish;
    cr_assert(bytes_equal_str(p->message.payload, "hi"));
    cr_assert_eq(p->message.qos, 2);
    cr_assert(p->message.retain);
    cr_assert_eq(p->expiry_s, 30);
    struct reader r = reader_of(p->message.properties);
    struct property property;
    uint64_t seen = 0;
    while (property_next(&r, &property)) {
        seen |= UINT64_C(1) << property.id;
        if (property.id == PROPERTY_USER) {
            cr_assert(bytes_equal_str(property.value, "k"));
            cr_assert(bytes_equal_str(property.pair, "v"));
        }
    }
    cr_assert_eq(seen, UINT64_C(1) << PROPERTY_PAYLOAD_FORMAT |
                           UINT64_C(1) << PROPERTY_CONTENT_TYPE |
                           UINT64_C(1) << PROPERTY_RESPONSE_TOPIC |
                           UINT64_C(1) << PROPERTY_CORRELATION_DATA |
                           UINT64_C(1) << PROPERTY_USER);
}

Test(publish, user_properties_name_a_delayed_message)
{
    limits.delayed_expiry_from_publish = true;
    cr_assert_null(
        parse("{\"topic\":\"$delayed/5;every=60/a\",\"payload\":\"\","
              "\"properties\":{\"user_properties\":{\"delayed-id\":\"x\","
              "\"k\":\"v\",\"delayed-times\":\"2\"}}}"));
    const struct command_publish *p = &message.command.publish;
    cr_assert(bytes_equal_str(p->delayed_id, "x"));
    cr_assert_eq(p->every_s, 60);
    cr_assert_eq(p->times, 2);
    cr_assert(p->expiry_from_publish);
    cr_assert_eq(p->message.properties.len, 7);
}

Test(publish, a_malformed_name_is_refused)
{
    cr_assert_not_null(
        parse("{\"topic\":\"$delayed/5;id=y/a\",\"payload\":\"\","
              "\"properties\":{\"user_properties\":{\"delayed-id\":\"x\"}}}"));
    cr_assert_eq(message.reason, REASON_TOPIC_NAME_INVALID);
}

Test(publish, a_delayed_topic_is_taken_apart)
{
    cr_assert_null(parse("{\"topic\":\"$delayed/60/a/b\",\"payload\":\"\"}"));
    const struct command_publish *p = &message.command.publish;
    cr_assert(p->delayed);
    cr_assert_eq(p->delay, 60000);
    cr_assert(bytes_equal_str(p->message.topic, "a/b"));
}

Test(publish, what_is_wrong_is_named)
{
    static const char *const bad[] = {
        "[]",
        "{\"payload\":\"x\"}",
        "{\"topic\":\"a\"}",
        "{\"topic\":\"\",\"payload\":\"x\"}",
        "{\"topic\":\"a/#\",\"payload\":\"x\"}",
        "{\"topic\":\"a\\u0000\",\"payload\":\"x\"}",
        "{\"topic\":\"$share/g/t\",\"payload\":\"x\"}",
        "{\"topic\":\"$delayed/x/t\",\"payload\":\"x\"}",
        "{\"topic\":\"a\",\"payload\":1}",
        "{\"topic\":\"a\",\"payload\":\"x\",\"qos\":3}",
        "{\"topic\":\"a\",\"payload\":\"x\",\"qos\":\"1\"}",
        "{\"topic\":\"a\",\"payload\":\"x\",\"retain\":1}",
        "{\"topic\":\"a\",\"payload\":\"x\",\"payload_encoding\":\"hex\"}",
        "{\"topic\":\"a\",\"payload\":\"x\",\"payload_encoding\":\"base64\"}",
        "{\"topic\":\"a\",\"payload\":\"x\",\"properties\":[]}",
        "{\"topic\":\"a\",\"payload\":\"x\",\"properties\":"
        "{\"user_properties\":{\"a\":1}}}",
        "{\"topic\":\"a\",\"payload\":\"x\",\"properties\":"
        "{\"response_topic\":\"a/+\"}}",
        "{\"topic\":\"a\",\"payload\":\"x\",\"properties\":"
        "{\"message_expiry_interval\":-1}}",
        "{\"topic\":\"a\",\"payload\":\"/w==\",\"payload_encoding\":\"base64\","
        "\"properties\":{\"payload_format_indicator\":1}}",
    };
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        cr_assert_not_null(parse(bad[i]), "%s", bad[i]);
        forget();
    }
    cr_assert_null(parse("{\"topic\":\"a\",\"payload\":\"x\"}"));
}

static void assert_reason(const char *text, uint8_t reason)
{
    cr_assert_not_null(parse(text), "%s", text);
    cr_assert_eq(message.reason, reason, "%s: 0x%02x", text, message.reason);
    forget();
}

Test(publish, what_is_wrong_has_a_reason_code)
{
    static const char *const topics[] = {
        "$SYS/broker",       "$share/g/t",
        "$queue/t",          "a/+",
        "$delayed/x/t",      "$delayed/5",
        "$delayed/5/$SYS/t", "$delayed/5/$delayed/5/t"};
    for (size_t i = 0; i < sizeof topics / sizeof *topics; i++) {
        char text[128];
        (void)snprintf(text, sizeof text,
                       "{\"topic\":\"%s\",\"payload\":\"x\"}", topics[i]);
        assert_reason(text, 0x90);
    }
    assert_reason("{\"topic\":\"a\",\"payload\":1}", 0x80);
    assert_reason("{\"topic\":\"a\",\"payload\":\"/w==\","
                  "\"payload_encoding\":\"base64\",\"properties\":"
                  "{\"payload_format_indicator\":1}}",
                  0x99);
    cr_assert_null(parse("{\"topic\":\"a\",\"payload\":\"x\"}"));
}

Test(publish, the_limits_of_clients_hold)
{
    static const char retained[] =
        "{\"topic\":\"a\",\"payload\":\"\",\"retain\":true}";
    static const char deep[] = "{\"topic\":\"a/b/c\",\"payload\":\"12345\"}";
    static const char late[] =
        "{\"topic\":\"$delayed/5/a/b/c\",\"payload\":\"\"}";
    limits.retain_available = false;
    assert_reason(retained, 0x9A);
    limits.topic_levels_max = 2;
    assert_reason(deep, 0x90);
    assert_reason(late, 0x90);
    limits.topic_levels_max = 3;
    limits.topic_length_max = 4;
    assert_reason(deep, 0x90);
    limits.topic_length_max = 5;
    limits.message_size_max = 4;
    assert_reason(deep, 0x97);
    cr_assert_null(parse(late), "of the topic that it will have");
    forget();
    limits.message_size_max = 5;
    limits.packet_size_max = 9;
    assert_reason(deep, 0x95);
    limits.packet_size_max = 10;
    cr_assert_null(parse(deep));
}

Test(publish, a_refusal_has_reason_and_sentence)
{
    object = api_message_refusal(0x90, "no");
    char *text = json_dumps(object, JSON_COMPACT);
    cr_assert_str_eq(text, "{\"code\":\"BAD_REQUEST\",\"message\":\"no\","
                           "\"reason_code\":144}");
    free(text);
}

Test(publish, size_is_limited)
{
    struct buf text = {0};
    buf_add_str(&text, "{\"topic\":\"t\",\"payload\":\"");
    for (int i = 0; i < 1000; i++) {
        buf_add_u8(&text, 'x');
    }
    buf_add_str(&text, "\"}");
    buf_add_u8(&text, 0);
    cr_assert_not_null(parse((const char *)text.data));
    buf_close(&text);
}

static void assert_answer(int status, uint8_t reason, int http,
                          const char *want)
{
    int got;
    json_t *answer = api_message_answer(status, reason, 0x1F, &got);
    char *text = json_dumps(answer, JSON_COMPACT);
    cr_assert_eq(got, http);
    cr_assert_str_eq(text, want);
    free(text);
    json_decref(answer);
}

Test(publish, answers_have_emqx_s_shapes)
{
    object = NULL;
    assert_answer(0, 0, 200, "{\"id\":\"000000000000001F\"}");
    assert_answer(0, 0x10, 202,
                  "{\"reason_code\":16,\"message\":"
                  "\"no_matching_subscribers\"}");
    assert_answer(0, 0x97, 503,
                  "{\"reason_code\":151,\"message\":\"quota_exceeded\"}");
    assert_answer(-16, 0, 503,
                  "{\"reason_code\":131,\"message\":\"failed_to_dispatch\"}");
}
