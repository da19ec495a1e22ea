#include "broker/mqtt/step.h"

#include "broker/mqtt/property.h"

#include <criterion/criterion.h>
#include <string.h>

static struct step step;
static struct buf list, out;

static void tear_down(void)
{
    buf_close(&list);
    buf_close(&out);
}

TestSuite(step, .fini = tear_down);

/* Names and values in turn. */
#define LIST(...) list_of((const char *const[]){__VA_ARGS__, NULL})

static struct bytes list_of(const char *const *texts)
{
    buf_clear(&list);
    property_put_u8(&list, PROPERTY_PAYLOAD_FORMAT, 1);
    for (; *texts != NULL; texts += 2) {
        property_put_pair(&list, bytes_str(texts[0]), bytes_str(texts[1]));
    }
    return buf_bytes(&list);
}

static enum step_refusal parse(struct bytes properties)
{
    step = (struct step){0};
    return step_parse_properties(&step, properties);
}

static void expect_topic(const char *topic, const char *key, const char *rest)
{
    struct bytes name = bytes_str(topic);
    step = (struct step){0};
    cr_assert_eq(step_parse_topic(&step, &name), STEP_OK, "%s", topic);
    cr_assert(bytes_equal_str(step.key, key) && bytes_equal_str(name, rest));
}

Test(step, the_prefix_is_removed)
{
    expect_topic("$dedup/k/a/b", "k", "a/b");
    expect_topic("$dedup/k//", "k", "/");
    expect_topic("$dedup/k/$delayed/5/a", "k", "$delayed/5/a");
    expect_topic("$dedupe/k/a", "", "$dedupe/k/a");
    expect_topic("a/$dedup/k/a", "", "a/$dedup/k/a");
}

Test(step, a_malformed_prefix_is_refused)
{
    static const char *const topics[] = {"$dedup",
                                         "$dedup/",
                                         "$dedup/k",
                                         "$dedup/k/",
                                         "$dedup/k/$dedup/k/a",
                                         "$delayed/5/$dedup/k/a",
                                         "$dedup/k/$delayed/5/$dedup/k/a"};
    for (size_t i = 0; i < sizeof topics / sizeof *topics; i++) {
        struct bytes name = bytes_str(topics[i]);
        cr_assert_eq(step_parse_topic(&step, &name), STEP_BAD_TOPIC);
        cr_assert(step_is_requested(name, (struct bytes){0}));
    }
    struct bytes empty_key = bytes_str("$dedup//a");
    cr_assert_eq(step_parse_topic(&step, &empty_key), STEP_BAD_KEY);
}

Test(step, values_have_limits)
{
    char text[STEP_KEY_MAX + 2] = "";
    memset(text, 'k', STEP_KEY_MAX);
    cr_assert_eq(parse(LIST("dedup-id", text)), STEP_OK);
    text[STEP_KEY_MAX] = 'k';
    cr_assert_eq(parse(LIST("dedup-id", text)), STEP_BAD_KEY);
    cr_assert_eq(parse(LIST("dedup-id", "")), STEP_BAD_KEY);
    cr_assert_eq(step_set_key(&step, bytes_of("a\0b", 3)), STEP_BAD_KEY);
    cr_assert_eq(parse(LIST("delayed-cancel", text)), STEP_BAD_NAME);
    cr_assert_eq(parse(LIST("delayed-cancel", "key:other/a")), STEP_BAD_NAME);
    cr_assert_eq(parse(LIST("delayed-cancel", "")), STEP_BAD_NAME);
    cr_assert_eq(parse(LIST("job-ack", "18446744073709551615")), STEP_OK);
    cr_assert_eq(step.job, UINT64_MAX);
    static const char *const jobs[] = {
        "", "0", "-1", "+1", " 1", "1x", "0x1", "18446744073709551617"};
    for (size_t i = 0; i < sizeof jobs / sizeof *jobs; i++) {
        cr_assert_eq(parse(LIST("job-ack", jobs[i])), STEP_BAD_JOB);
    }
}

Test(step, a_repeated_value_must_be_the_same)
{
    static const char *const names[] = {"dedup-id", "job-ack",
                                        "delayed-cancel"};
    for (size_t i = 0; i < 3; i++) {
        cr_assert_eq(parse(LIST(names[i], "1", names[i], "1")), STEP_OK);
        cr_assert_eq(parse(LIST(names[i], "1", names[i], "2")), STEP_CONFLICT);
        cr_assert(step_is_requested(bytes_str("a"), LIST(names[i], "1")));
    }
    cr_assert_not(step_is_requested(bytes_str("a"), LIST("job-id", "1")));
}

Test(step, the_parts_must_fit_together)
{
    const struct bytes topic = bytes_str("a");
    cr_assert_eq(step_check(&step, topic, 0), STEP_OK);
    cr_assert_eq(parse(LIST("delayed-cancel", "n", "job-ack", "1")), STEP_OK);
    cr_assert_eq(step_check(&step, topic, 1), STEP_NEEDS_KEY);
    cr_assert_eq(step_set_key(&step, bytes_str("k")), STEP_OK);
    cr_assert_eq(step_check(&step, topic, 0), STEP_NEEDS_QOS);
    cr_assert_eq(step_check(&step, bytes_str("$job/extend"), 1),
                 STEP_BAD_TOPIC);
    cr_assert_eq(step_check(&step, topic, 2), STEP_OK);
}

Test(step, subscribers_get_the_key_and_no_condition)
{
    step.key = bytes_str("k");
    step_put_forwarded(&out, &step,
                       LIST("job-ack", "1", "a", "b", "delayed-cancel", "n"),
                       (struct bytes){0});
    cr_assert(bytes_equal(buf_bytes(&out), LIST("a", "b", "dedup-id", "k")));
    buf_clear(&out);
    step_put_forwarded(&out, &step, LIST("dedup-id", "k", "a", "b"),
                       (struct bytes){0});
    cr_assert(bytes_equal(buf_bytes(&out), buf_bytes(&list)));
}

Test(step, a_parsed_list_loses_only_its_conditions)
{
    cr_assert_eq(parse(LIST("a", "b", "dedup-id", "k")), STEP_OK);
    step_put_forwarded(&out, &step, buf_bytes(&list), (struct bytes){0});
    cr_assert(bytes_equal(buf_bytes(&out), buf_bytes(&list)));
    buf_clear(&out);
    cr_assert_eq(parse(LIST("dedup-id", "k", "job-ack", "1")), STEP_OK);
    step_put_forwarded(&out, &step, buf_bytes(&list), (struct bytes){0});
    cr_assert(bytes_equal(buf_bytes(&out), LIST("dedup-id", "k")));
}

Test(step, a_relay_renames_the_key_and_takes_no_condition)
{
    cr_assert(step_put_relayed(&out, LIST("dedup-id", "k", "a", "b")));
    cr_assert(
        bytes_equal(buf_bytes(&out), LIST("origin-dedup-id", "k", "a", "b")));
    cr_assert_not(step_put_relayed(&out, LIST("job-ack", "1")));
    cr_assert_not(step_put_relayed(&out, LIST("delayed-cancel", "n")));
}

/* Subscribers get it while the cluster ignores it. */
Test(step, a_relay_removes_the_condition_of_progress)
{
    cr_assert(step_put_relayed(&out, LIST("if-job-unfinished", "1", "a", "b")));
    cr_assert(bytes_equal(buf_bytes(&out), LIST("a", "b")));
}

Test(step, the_codes_of_the_two_final_outcomes_are_unique)
{
    for (enum step_refusal r = STEP_OK + 1; r < STEP_REFUSALS;
         r = r == STEP_TOO_LARGE ? STEP_KEYS_FULL : r + 1) {
        cr_assert_geq(step_refusal_code(r), 0x80);
        cr_assert_eq(step_refusal_code(r) == 0x80, r == STEP_JOB_FINISHED);
        cr_assert_eq(step_refusal_code(r) == 0x83, r == STEP_NOT_PENDING ||
                                                       r == STEP_READDRESSED ||
                                                       r == STEP_SET_NOT_OPEN);
        cr_assert_not_null(step_refusal_text(r));
    }
}

Test(step, a_misspelt_cancellation_is_refused_only_with_a_key)
{
    const struct bytes topic = bytes_str("a");
    cr_assert_eq(parse(LIST("delayed_cancel", "n")), STEP_OK);
    cr_assert_eq(step_check(&step, topic, 1), STEP_OK);
    cr_assert_eq(step_set_key(&step, bytes_str("k")), STEP_OK);
    cr_assert_eq(step_check(&step, topic, 1), STEP_MISSPELT);
    cr_assert_eq(step_set_cancel(&step, bytes_str("n")), STEP_OK);
    cr_assert_eq(step_check(&step, topic, 1), STEP_OK);
    cr_assert_eq(parse(LIST("dedupId", "k")), STEP_OK);
    cr_assert_eq(step_check(&step, topic, 1), STEP_OK);
    cr_assert_eq(parse(LIST("dedupId", "k", "delayedCancel", "n")), STEP_OK);
    cr_assert_eq(step_check(&step, topic, 1), STEP_MISSPELT);
}

Test(step, the_key_is_found_by_its_exact_name)
{
    struct bytes key = step_key_of(LIST("a", "b", "dedup-id", "k"));
    cr_assert(bytes_equal_str(key, "k"));
    key = step_key_of(LIST("dedup_id", "k", "origin-dedup-id", "k"));
    cr_assert_eq(key.len, 0);
}

Test(step, job_required_needs_a_key_and_is_not_forwarded)
{
    cr_assert_eq(parse(LIST("job-required", "yes")), STEP_BAD_REQUIRED);
    cr_assert_eq(parse(LIST("job-required", "true")), STEP_OK);
    cr_assert_eq(step_check(&step, bytes_str("a"), 1), STEP_BAD_REQUIRED);
    cr_assert_eq(parse(LIST("job-required", "true", "dedup-id", "k")), STEP_OK);
    cr_assert_eq(step_check(&step, bytes_str("a"), 1), STEP_OK);
    cr_assert_eq(step_check(&step, bytes_str("$delayed/1/a"), 1),
                 STEP_BAD_REQUIRED);
    step_put_forwarded(&out, &step, buf_bytes(&list), (struct bytes){0});
    cr_assert(bytes_equal(buf_bytes(&out), LIST("dedup-id", "k")));
}
