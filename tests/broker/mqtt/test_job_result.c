#include "broker/mqtt/job_result.h"

#include "tests/broker/mqtt/pair_list.h"

#include <criterion/criterion.h>
#include <string.h>

static struct buf list, payload;

static void tear_down(void)
{
    buf_close(&list);
    buf_close(&payload);
}

TestSuite(job_result, .fini = tear_down);

static struct bytes topic_of(const char *name, const char *value)
{
    buf_clear(&list);
    return job_result_topic_of(PAIR_LIST(&list, "a", "b", name, value));
}

Test(job_result, a_topic_has_no_wildcard_and_no_leading_dollar)
{
    static const char *const valid[] = {"r", "/", "r/$1", "r/\xC3\xA4"};
    for (size_t i = 0; i < sizeof valid / sizeof *valid; i++) {
        cr_assert(job_result_topic_valid(bytes_str(valid[i])), "%s", valid[i]);
    }
    static const char *const invalid[] = {"",    "$",   "$queue/r", "#",
                                          "r/+", "r/#", "r+",       "r/\xC3"};
    for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++) {
        cr_assert_not(job_result_topic_valid(bytes_str(invalid[i])), "%s",
                      invalid[i]);
    }
    cr_assert_not(job_result_topic_valid(bytes_of("r\0s", 3)));
}

Test(job_result, only_a_valid_topic_with_the_exact_name_is_found)
{
    cr_assert(bytes_equal_str(topic_of("job-result-topic", "r/1"), "r/1"));
    cr_assert_eq(topic_of("job-result-topic", "$SYS/r").len, 0);
    cr_assert_eq(topic_of("job-result-topic", "r/#").len, 0);
    cr_assert_eq(topic_of("job_result_topic", "r/1").len, 0);
    cr_assert_eq(job_result_topic_of((struct bytes){0}).len, 0);
}

Test(job_result, a_mount_point_may_extend_a_topic_beyond_the_limit)
{
    char topic[JOB_RESULT_TOPIC_MAX + sizeof "m/"] = "m/";
    memset(topic + 2, 'r', JOB_RESULT_TOPIC_MAX);
    cr_assert(bytes_equal_str(topic_of("job-result-topic", topic), topic));
}

Test(job_result, a_failure_has_its_reason_in_a_property_and_in_the_payload)
{
    cr_assert_eq(job_failure_of(PAIR_LIST(&list, "a", "b")).len, 0);
    job_failure_put(&list, &payload, bytes_str("expired"), (struct bytes){0});
    cr_assert(bytes_equal_str(job_failure_of(buf_bytes(&list)), "expired"));
    cr_assert(bytes_equal_str(property_find_pair(buf_bytes(&list), "a"), "b"));
    cr_assert(bytes_equal_str(buf_bytes(&payload),
                              "{\"reason\":\"expired\",\"error\":\"\"}"));
}

Test(job_result, any_error_text_gives_valid_json)
{
    job_failure_put(&list, &payload, bytes_str("a\"b"),
                    bytes_str("\"C:\\x\"\x01\xC3\xA4"));
    cr_assert(bytes_equal_str(buf_bytes(&payload),
                              "{\"reason\":\"a\\\"b\",\"error\":"
                              "\"\\\"C:\\\\x\\\"\\u0001\xC3\xA4\"}"));
}

Test(job_result, an_expiry_is_a_number_of_seconds_within_limits)
{
    cr_assert_eq(retained_expiry_parse(bytes_str("1")), 1);
    cr_assert_eq(retained_expiry_parse(bytes_str("4294967294")),
                 UINT32_MAX - 1);
    static const char *const invalid[] = {
        "",   "0",  "4294967295", "4294967297", "18446744073709551617",
        "-1", "+1", " 1",         "1s",         "1.5"};
    for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++) {
        cr_assert_eq(retained_expiry_parse(bytes_str(invalid[i])), 0, "%s",
                     invalid[i]);
    }
}
