#include "broker/mqtt/step.h"

#include "broker/mqtt/job_result.h"
#include "broker/mqtt/property.h"
#include "broker/mqtt/schedule.h"
#include "tests/broker/mqtt/pair_list.h"

#include <criterion/criterion.h>
#include <inttypes.h>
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
    return pair_list_put(&list, texts);
}

static enum step_refusal parse(struct bytes properties)
{
    step = (struct step){0};
    return step_parse_properties(&step, properties);
}

/* Parses and checks a PUBLISH to an ordinary topic at QoS 1. */
static enum step_refusal check(struct bytes properties)
{
    enum step_refusal refusal = parse(properties);
    return refusal != STEP_OK ? refusal : step_check(&step, bytes_str("a"), 1);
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

Test(step, a_job_cannot_be_both_finished_and_kept)
{
    cr_assert_eq(check(LIST("if-job-unfinished", "7")), STEP_OK);
    cr_assert(step.job == 7 && step.keeps_job);
    cr_assert_eq(parse(LIST("if-job-unfinished", "0")), STEP_BAD_JOB);
    cr_assert_eq(parse(LIST("if-job-unfinished", "7", "job-ack", "7")),
                 STEP_CONFLICT);
}

Test(step, a_result_topic_has_limits)
{
    char topic[JOB_RESULT_TOPIC_MAX + 2] = "";
    memset(topic, 'r', JOB_RESULT_TOPIC_MAX);
    cr_assert_eq(parse(LIST("job-result-topic", topic)), STEP_OK);
    cr_assert(bytes_equal_str(step.result, topic));
    topic[JOB_RESULT_TOPIC_MAX] = 'r';
    cr_assert_eq(parse(LIST("job-result-topic", topic)), STEP_BAD_RESULT);
    cr_assert_eq(parse(LIST("job-result-topic", "")), STEP_BAD_RESULT);
    cr_assert_eq(parse(LIST("job-result-topic", "r/+")), STEP_BAD_RESULT);
    cr_assert_eq(parse(LIST("job-result-topic", "r", "job-result-topic", "r")),
                 STEP_OK);
    cr_assert_eq(parse(LIST("job-result-topic", "r", "job-result-topic", "s")),
                 STEP_BAD_RESULT);
}

Test(step, a_result_topic_needs_a_key_a_job_or_a_set)
{
    cr_assert_eq(check(LIST("job-result-topic", "r")), STEP_BAD_RESULT);
    cr_assert_eq(check(LIST("job-result-topic", "r", "dedup-id", "k")),
                 STEP_OK);
    cr_assert_eq(check(LIST("job-result-topic", "r", "job-ack", "1")), STEP_OK);
    cr_assert_eq(check(LIST("job-result-topic", "r", "job-set-size", "1")),
                 STEP_OK);
}

Test(step, subscribers_get_one_result_topic_with_the_mount_point)
{
    cr_assert_eq(parse(LIST("job-result-topic", "r", "dedup-id", "k",
                            "job-result-topic", "r")),
                 STEP_OK);
    step_put_forwarded(&out, &step, buf_bytes(&list), bytes_str("m/"));
    cr_assert(bytes_equal(buf_bytes(&out),
                          LIST("dedup-id", "k", "job-result-topic", "m/r")));
}

Test(step, a_retained_expiry_is_checked_but_is_not_a_step)
{
    cr_assert_eq(parse(LIST("retained-expiry", "60")), STEP_OK);
    cr_assert(step_is_empty(&step));
    cr_assert_eq(parse(LIST("retained-expiry", "0")), STEP_BAD_EXPIRY);
    cr_assert_eq(parse(LIST("retained-expiry", "1", "retained-expiry", "1h")),
                 STEP_BAD_EXPIRY);
}

Test(step, a_relay_removes_the_result_topic_and_an_invalid_expiry)
{
    cr_assert(
        step_put_relayed(&out, LIST("job-result-topic", "r", "retained-expiry",
                                    "0", "retained-expiry", "60")));
    cr_assert(bytes_equal(buf_bytes(&out), LIST("retained-expiry", "60")));
}

Test(step, the_properties_of_a_set_select_its_action)
{
    cr_assert_eq(check(LIST("job-set-size", "3")), STEP_OK);
    cr_assert(step.set.action == JOB_SET_OPEN && step.set.number == 3);
    cr_assert_eq(check(LIST("job-set", "s")), STEP_OK);
    cr_assert_eq(step.set.action, JOB_SET_READ);
    cr_assert_eq(check(LIST("job-set", "s", "job-set-index", "2")), STEP_OK);
    cr_assert(step.set.action == JOB_SET_ADD && step.set.number == 2);
    cr_assert_eq(check(LIST("job-set-index", "0", "job-set", "s")), STEP_OK);
    cr_assert(step.set.action == JOB_SET_ADD && step.set.number == 0);
    cr_assert(bytes_equal_str(step.set.name, "s"));
}

Test(step, the_numbers_of_a_set_have_limits)
{
    cr_assert_eq(parse(LIST("job-set-size", "0")), STEP_OK);
    cr_assert_eq(parse(LIST("job-set-size", "1000000")), STEP_OK);
    cr_assert_eq(step.set.number, JOB_SET_SIZE_MAX);
    cr_assert_eq(parse(LIST("job-set-index", "999999")), STEP_OK);
    static const char *const invalid[] = {
        "", "-1", "1x", "1000001", "4294967297", "18446744073709551616"};
    for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++) {
        cr_assert_eq(parse(LIST("job-set-size", invalid[i])), STEP_BAD_SET);
        cr_assert_eq(parse(LIST("job-set-index", invalid[i])), STEP_BAD_SET);
    }
}

Test(step, the_name_of_a_set_has_limits)
{
    char name[SCHEDULE_ID_MAX + 2] = "";
    memset(name, 's', SCHEDULE_ID_MAX);
    cr_assert_eq(parse(LIST("job-set", name)), STEP_OK);
    name[SCHEDULE_ID_MAX] = 's';
    cr_assert_eq(parse(LIST("job-set", name)), STEP_BAD_SET);
    cr_assert_eq(parse(LIST("job-set", "")), STEP_BAD_SET);
    cr_assert_eq(parse(LIST("job-set", "a/b")), STEP_BAD_SET);
    cr_assert_eq(step_set_job_set(&step, bytes_str("\xC3")), STEP_BAD_SET);
}

Test(step, a_repeated_property_of_a_set_must_be_the_same)
{
    static const char *const names[] = {"job-set", "job-set-size",
                                        "job-set-index"};
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        cr_assert_eq(parse(LIST(names[i], "0", names[i], "0")), STEP_OK);
        cr_assert_eq(parse(LIST(names[i], "0", names[i], "1")), STEP_BAD_SET);
    }
}

Test(step, the_parts_of_a_set_must_fit_together)
{
    cr_assert_eq(check(LIST("job-set-index", "0")), STEP_BAD_SET);
    cr_assert_eq(check(LIST("job-set", "s", "job-set-size", "1")),
                 STEP_BAD_SET);
    cr_assert_eq(check(LIST("job-set-size", "1", "job-set", "s")),
                 STEP_BAD_SET);
    cr_assert_eq(check(LIST("job-set-size", "1", "job-set-index", "1")),
                 STEP_BAD_SET);
    cr_assert_eq(check(LIST("job-set", "s", "job-ack", "1")), STEP_BAD_SET);
    cr_assert_eq(
        check(LIST("job-set", "s", "dedup-id", "k", "delayed-cancel", "n")),
        STEP_BAD_SET);
    cr_assert_eq(check(LIST("job-set", "s", "job-set-index", "0",
                            "job-required", "true")),
                 STEP_OK);
    cr_assert_eq(step_check(&step, bytes_str("a"), 0), STEP_NEEDS_QOS);
}

Test(step, a_request_for_a_set_is_neither_forwarded_nor_relayed)
{
    cr_assert_eq(
        parse(LIST("job-set", "s", "dedup-id", "k", "job-set-index", "0")),
        STEP_OK);
    step_put_forwarded(&out, &step, buf_bytes(&list), (struct bytes){0});
    cr_assert(bytes_equal(buf_bytes(&out), LIST("dedup-id", "k")));
    cr_assert_not(step_put_relayed(&out, LIST("job-set-size", "1")));
}

Test(step, a_follow_up_can_be_published_again)
{
    job_set_put_counts(&out, &(struct job_set_counts){.size = 1, .done = 1});
    cr_assert_not(step_is_requested(bytes_str("a"), buf_bytes(&out)));
}

/* Stored settlements have these digests. */
Test(step, the_payload_digest_never_changes)
{
    const uint64_t digest =
        step_payload_digest(bytes_str("pay-42"), bytes_str("paid"));
    cr_assert_eq(digest, UINT64_C(0x8404C33F56D4538B), "%" PRIX64, digest);
    cr_assert_neq(step_payload_digest(bytes_str("pay-43"), bytes_str("paid")),
                  digest);
    cr_assert_neq(step_payload_digest(bytes_str("pay-42"), bytes_str("pain")),
                  digest);
}
