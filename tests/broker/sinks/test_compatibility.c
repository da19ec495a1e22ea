/* Definitions and destinations of version 0.2.0. */
#include "broker/sinks/legacy.h"
#include "broker/sinks/level.h"

#include <criterion/criterion.h>

static void expect_level(const char *options, unsigned level,
                         const char *feature)
{
    const struct sink_record record = {.filter = bytes_str("t"),
                                       .options = bytes_str(options)};
    const struct sink_requirement need = sink_requirement_of(&record);
    cr_expect_eq(need.level, level, "%s", options);
    cr_expect_str_eq(need.feature, feature);
}

Test(level, only_new_settings_need_level_3)
{
    expect_level("{\"type\":\"http\",\"url\":\"http://h/${topic.1}${payload}\","
                 "\"hmac_secret\":\"${clientid}\",\"batch_size\":1}",
                 2, "a sink");
    expect_level("{\"type\":\"kafka\",\"username\":\"u\",\"timeout_s\":1}", 2,
                 "a sink");
    expect_level("{\"type\":\"other\",\"own\":\"${\",\"ordered\":true}", 2,
                 "a sink");
    expect_level("{\"type\":\"other\",\"where\":[]}", 3,
                 "the sink setting where");
    expect_level("{\"type\":\"http\",\"method\":\"POST\"}", 3,
                 "the sink setting method");
    expect_level("{\"type\":\"http\",\"headers\":{\"A\":\"${username}\"}}", 3,
                 "a placeholder in headers");
    expect_level("{\"type\":\"postgresql\",\"parameters\":[\"${payload.a}\"]}",
                 3, "a placeholder in parameters");
    expect_level("{\"type\":\"otlp\"}", 3, "a sink of type otlp");
    expect_level("{\"type\":\"kafka\",\"key\":\"${id}${published_ms}\"}", 3,
                 "a placeholder in key");
}

Test(level, what_version_0_3_0_refuses_needs_level_4)
{
    expect_level("{\"batch_interval_ms\":1}", 4,
                 "the sink setting batch_interval_ms");
    expect_level("{\"body\":{\"a\":\"${original_id}\"}}", 4,
                 "the placeholder original_id");
    expect_level("{\"where\":[\"original_id != x\"]}", 4,
                 "the placeholder original_id");
    expect_level("{\"reject_text\":\"x\"}", 4, "the sink setting reject_text");
    expect_level("{\"oauth2\":{\"resource\":\"r\"}}", 4,
                 "the sink setting oauth2.resource");
    expect_level("{\"connection\":\"connect_timeout=1\"}", 4,
                 "connect_timeout in a sink's connection");
}

static int validate(const json_t *settings, char *error)
{
    return 7;
}

static void close_instance(void *instance)
{
    *(bool *)instance = true;
}

Test(legacy, a_destination_of_interface_1_is_adapted_once)
{
    static const struct sink_destination_v1 old = {.version = 1,
                                                   .type = "old",
                                                   .default_batch_size = 9,
                                                   .validate = validate,
                                                   .close = close_instance};
    const struct sink_destination *adapted = sink_destination_adapt(&old);
    bool closed = false;
    cr_assert_eq(adapted, sink_destination_adapt(&old));
    cr_expect_eq(adapted->default_batch_size, 9);
    cr_expect_str_eq(adapted->address_fields[0], "url");
    cr_expect_eq(adapted->validate(NULL, NULL), 7);
    adapted->close(&closed);
    cr_expect(closed);

    struct sink_destination other = {.version = SINK_INTERFACE_VERSION};
    cr_expect_eq(sink_destination_adapt(&other), &other);
    other.version++;
    cr_expect_null(sink_destination_adapt(&other));
}

Test(legacy, a_destination_of_interface_2_has_no_pool)
{
    static const struct sink_pool beyond_its_end = {0};
    static const struct sink_destination old = {
        .version = 2, .close = close_instance, .pool = &beyond_its_end};
    cr_expect_eq(sink_destination_adapt(&old)->close, close_instance);
    cr_expect_null(sink_destination_adapt(&old)->pool);
}

/* An old destination steps through the array of messages by its own size. */
Test(legacy, a_message_keeps_its_layout)
{
    cr_expect_eq(offsetof(struct sink_message, user_property_count) +
                     sizeof(size_t),
                 sizeof(struct sink_message));
    cr_expect(sizeof(void *) != 8 || sizeof(struct sink_message) == 120);
}
