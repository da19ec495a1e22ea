#include "broker/sinks/option.h"

#include <criterion/criterion.h>

Test(option, the_key_decides_the_type)
{
    static const char *const options[][2] = {
        {"password", "123456"},        {"timeout_s", "5"},
        {"ordered", "true"},           {"headers.X.Y", "true"},
        {"headers.Gone", "x"},         {"parameters", "id, topic"},
        {"reject_statuses", "400,404"}};
    json_t *found = json_object();
    for (size_t i = 0; i < sizeof options / sizeof *options; i++) {
        cr_assert_null(sink_option_set(found, options[i][0], options[i][1]));
    }
    sink_option_remove(found, "headers.Gone");
    json_t *expected =
        json_pack("{s:s,s:i,s:b,s:{s:s},s:[s,s],s:[i,i]}", "password", "123456",
                  "timeout_s", 5, "ordered", 1, "headers", "X.Y", "true",
                  "parameters", "id", "topic", "reject_statuses", 400, 404);
    cr_assert(json_equal(found, expected));
    json_decref(expected);
    json_decref(found);
}

static void expect_options(const char *const *pairs, const char *expected)
{
    json_t *found = json_object();
    for (; *pairs != NULL; pairs += 2) {
        cr_assert_null(sink_option_set(found, pairs[0], pairs[1]));
    }
    json_t *wanted = json_loads(expected, 0, NULL);
    cr_expect(json_equal(found, wanted), "%s", expected);
    json_decref(wanted);
    json_decref(found);
}
#define EXPECT_OPTIONS(expected, ...)                                          \
    expect_options((const char *[]){__VA_ARGS__, NULL}, expected)

Test(option, conditions_may_contain_commas)
{
    EXPECT_OPTIONS("{\"where\": [\"a == \\\",\\\"\", \"${a,b} > 1\"]}", "where",
                   "a == \",\", ${a,b} > 1");
    EXPECT_OPTIONS("{\"where\": [\"a, b\"]}", "where", "[\"a, b\"]");
}

Test(option, a_list_can_be_a_json_array)
{
    EXPECT_OPTIONS("{\"parameters\": [\"${topic.2}\", \"a,b\"]}", "parameters",
                   " [ \"${topic.2}\", \"a,b\"]");
    EXPECT_OPTIONS("{\"parameters\": [\"${id}\"]}", "parameters",
                   "[\"${id}\"]");
    EXPECT_OPTIONS("{\"parameters\": [\"[${id}]\", \"${property.a,b}\"]}",
                   "parameters", "[${id}],${property.a,b}");
    EXPECT_OPTIONS("{\"reject_statuses\": [404]}", "reject_statuses", "[404]");
    EXPECT_OPTIONS("{\"reject_statuses\": []}", "reject_statuses", "[]");
    EXPECT_OPTIONS("{\"bootstrap_servers\": \"[::1]:1,h:2\"}",
                   "bootstrap_servers", "[::1]:1,h:2");
}

Test(option, escaping_makes_the_body_text_in_either_order)
{
    const char *text = "{\"body\": \"{}\", \"escaping\": \"json\"}";
    EXPECT_OPTIONS(text, "body", "{}", "escaping", "json");
    EXPECT_OPTIONS(text, "escaping", "json", "body", "{}");
    EXPECT_OPTIONS("{\"body\": {}}", "body", " {}");
    EXPECT_OPTIONS("{\"body\": \"[]\"}", "body", "[]");
}

Test(option, the_first_of_several_templates_can_be_an_array)
{
    EXPECT_OPTIONS("{\"parameters\": [\"[\\\"${id}\\\"]\", \"${qos}\"]}",
                   "parameters", "[\"${id}\"],${qos}");
    EXPECT_OPTIONS("{\"parameters\": [\"a]\", \"b\"]}", "parameters",
                   "[\"a]\", \"b\"]");
}

Test(option, units_and_switches_are_converted)
{
    EXPECT_OPTIONS("{\"timeout_s\": 60, \"retry_max_ms\": 30000}", "timeout_s",
                   "1m", "retry_max_ms", "30s");
    EXPECT_OPTIONS("{\"max_request_bytes\": 1024, \"tls\": true}",
                   "max_request_bytes", "1KiB", "tls", "True");
}

Test(option, a_wrong_value_sets_nothing)
{
    json_t *o = json_pack("{s:s}", "url", "x");
    cr_assert_str_eq(sink_option_set(o, "tls", "yes"), "must be true or false");
    cr_assert_not_null(sink_option_set(o, "timeout_s", "500ms"));
    cr_assert_not_null(
        sink_option_set(o, "batch_size", "99999999999999999999"));
    cr_assert_not_null(sink_option_set(o, "reject_statuses", "400,x"));
    cr_assert_not_null(sink_option_set(o, "table", "\xff"));
    cr_assert_not_null(sink_option_set(o, "url.member", "x"));
    cr_assert_not_null(sink_option_set(o, "parameters", "[${id}, ${topic}]"));
    cr_assert_not_null(sink_option_set(o, "parameters", "['${id}']"));
    cr_assert_not_null(sink_option_set(o, "bootstrap_servers", "[\"h:1\"]"));
    cr_assert_not_null(sink_option_set(o, "oauth2.scope", "[\"a\"]"));
    cr_assert_eq(json_object_size(o), 1);
    json_decref(o);
}
