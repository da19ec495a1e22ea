#include "plugins/sinks/common/chunks.h"
#include "plugins/sinks/common/result.h"
#include "plugins/sinks/common/template.h"

#include <criterion/criterion.h>

/* `expected` is NULL if a value is missing. */
static void expect_expansion(const char *text, enum sink_encoding encoding,
                             const char *expected)
{
    const struct sink_property properties[] = {
        {bytes_str("k"), bytes_str("1")}, {bytes_str("k"), bytes_str("2")}};
    const struct sink_message message = {.id = "7",
                                         .topic = bytes_str("a b//.."),
                                         .qos = 2,
                                         .published_ms = 1500,
                                         .user_properties = properties,
                                         .user_property_count = 2};
    char error[SINK_ERROR_SIZE];
    struct buf out = {0};
    cr_assert_eq(sink_template_check(text, "f", error), 0, "%s", text);
    struct sink_values values = {.message = &message};
    bool complete = sink_template_expand(&out, text, &values, encoding, NULL);
    sink_values_close(&values);
    cr_expect_eq(complete, expected != NULL, "%s", text);
    cr_expect(!complete || bytes_equal_str(buf_bytes(&out), expected), "%s",
              text);
    buf_close(&out);
}

Test(template, expands_and_encodes)
{
    expect_expansion("$ {}${id}${qos}${retain}$", SINK_ENCODE_NONE,
                     "$ {}72false$");
    expect_expansion("${published_at}", SINK_ENCODE_NONE,
                     "1970-01-01T00:00:01.500Z");
    expect_expansion("${topic.1}|${topic.2}|${topic.3}|${property.k}${payload}",
                     SINK_ENCODE_NONE, "a b||..|1");
    expect_expansion("/%41/${topic}", SINK_ENCODE_URL, "/%41/a%20b%2F%2F..");
    expect_expansion("x ${topic}", SINK_ENCODE_HEADER, "x a%20b//..");
    expect_expansion("${topic}", SINK_ENCODE_DOTS, "a b....");
}

Test(template, reports_missing_values)
{
    expect_expansion("${topic.4}", SINK_ENCODE_NONE, NULL);
    expect_expansion("${property.K}", SINK_ENCODE_NONE, NULL);
    expect_expansion("${content_type}", SINK_ENCODE_NONE, NULL);
    expect_expansion("${topic.2}", SINK_ENCODE_URL, NULL);
    expect_expansion("${topic.3}", SINK_ENCODE_URL, NULL);
}

Test(template, refuses_invalid_placeholders)
{
    const char *const texts[] = {"${",          "${}",          "${id",
                                 "${topic.}",   "${topic.0}",   "${topic.100}",
                                 "${topic.1x}", "${property.}", "${id}${ID}"};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        char error[SINK_ERROR_SIZE];
        cr_expect_eq(sink_template_check(texts[i], "f", error), -1, "%s",
                     texts[i]);
    }
}

Test(result, error_is_one_printable_line)
{
    char error[SINK_ERROR_SIZE];
    (void)sink_error(error, " a\n\tb\x1b\xff é\n");
    cr_expect_str_eq(error, "a b?? é");
    (void)sink_error(error, "%0*dé", (int)SINK_ERROR_SIZE - 2, 0);
    cr_expect_str_eq(error + SINK_ERROR_SIZE - 3, "0?");
}

/* A destination that acts on the payloads: 'x' makes a chunk fail as a whole,
 * and 'r' fails alone. It times out on more than `capacity` messages. */
struct fake {
    size_t capacity;
    size_t writes;
};

static enum sink_chunk_status
write_fake(void *context, const struct sink_chunk *chunk, char *error)
{
    struct fake *fake = context;
    enum sink_chunk_status status = SINK_CHUNK_WRITTEN;
    fake->writes++;
    (void)sink_error(error, "failed");
    if (chunk->count > fake->capacity) {
        return SINK_CHUNK_TIMED_OUT;
    }
    for (size_t i = 0; i < chunk->count; i++) {
        if (chunk->batch->messages[chunk->indexes[i]].payload.p[0] == 'x') {
            return SINK_CHUNK_REFUSED;
        }
    }
    for (size_t i = 0; i < chunk->count; i++) {
        if (chunk->batch->messages[chunk->indexes[i]].payload.p[0] == 'r') {
            status = SINK_CHUNK_FAILED;
        } else {
            chunk->result->outcomes[chunk->indexes[i]] = SINK_DELIVERED;
        }
    }
    return status;
}

/* Messages alternate between two topics. Returns 'r', '.' or 'x' for each. */
static const char *deliver(struct sink_chunks *chunks, const char *payloads,
                           bool ordered)
{
    static struct sink_message messages[SINK_BATCH_MAX];
    static char letters[SINK_BATCH_MAX + 1];
    enum sink_outcome outcomes[SINK_BATCH_MAX];
    const struct sink_batch batch = {
        .messages = messages, .count = strlen(payloads), .ordered = ordered};
    struct sink_result result = {.outcomes = outcomes};
    for (size_t i = 0; i < batch.count; i++) {
        messages[i].topic = bytes_str(i % 2 == 0 ? "a" : "b");
        messages[i].payload = bytes_of(payloads + i, 1);
    }
    sink_chunks_deliver(chunks, &batch, &result);
    for (size_t i = 0; i < batch.count; i++) {
        letters[i] = "r.x"[outcomes[i]];
    }
    letters[batch.count] = '\0';
    cr_expect_eq(strchr(letters, 'r') != NULL, result.retry_error[0] != '\0');
    cr_expect_eq(strchr(letters, 'x') != NULL, result.reject_error[0] != '\0');
    return letters;
}

Test(chunks, isolates_a_bad_message_in_few_writes)
{
    char payloads[1000 + 1] = "";
    for (size_t bad = 0; bad < 1000; bad += 111) {
        struct fake fake = {.capacity = SINK_BATCH_MAX};
        struct sink_chunks chunks = {write_fake, &fake, UINT32_MAX,
                                     SINK_BATCH_MAX};
        memset(payloads, '.', 1000);
        payloads[bad] = 'x';
        const char *outcomes = deliver(&chunks, payloads, true);
        cr_expect_str_eq(outcomes, payloads);
        cr_expect_leq(fake.writes, 40);
    }
}

Test(chunks, shrink_until_a_slow_destination_keeps_up)
{
    struct fake fake = {.capacity = 2};
    /* With a time-out of 0, no write counts as fast. */
    struct sink_chunks chunks = {write_fake, &fake, 0, SINK_BATCH_MAX};
    const char *const expected[] = {"rrrrrrrr", "rrrrrrrr", "........"};
    for (size_t i = 0; i < 3; i++) {
        const char *outcomes = deliver(&chunks, "........", false);
        cr_expect_str_eq(outcomes, expected[i]);
    }
}

Test(chunks, retry_extends_to_the_rest_of_an_ordered_topic)
{
    struct fake fake = {.capacity = SINK_BATCH_MAX};
    struct sink_chunks chunks = {write_fake, &fake, 0, SINK_BATCH_MAX};
    const char *outcomes = deliver(&chunks, "..r....", false);
    cr_expect_str_eq(outcomes, "..r....");
    outcomes = deliver(&chunks, "..r....", true);
    cr_expect_str_eq(outcomes, "..r.r.r");
}
