#include "broker/mqtt/job_request.h"

#include "base/text.h"
#include "base/utf8.h"
#include "broker/mqtt/property.h"
#include "broker/mqtt/share.h"
#include "broker/mqtt/topic.h"
#include "broker/mqtt/typos.h"

#include <assert.h>
#include <string.h>

#define RETRY_TOPIC "$job/retry"
#define FAIL_TOPIC  "$job/fail"

static bool parse_number(struct bytes text, uint64_t min, uint64_t max,
                         uint64_t *out)
{
    *out = 0;
    for (size_t i = 0; i < text.len; i++) {
        unsigned digit = text.p[i] - (unsigned)'0';
        if (digit > 9 || *out > (max - digit) / 10) {
            return false;
        }
        *out = *out * 10 + digit;
    }
    return text.len > 0 && *out >= min;
}

static bool next_user_property(struct reader *r, struct property *p)
{
    while (reader_left(r) > 0 && property_next(r, p)) {
        if (p->id == PROPERTY_USER) {
            return true;
        }
    }
    return false;
}

bool job_requests_are_wanted(struct bytes properties)
{
    struct reader r = reader_of(properties);
    struct property p;
    while (next_user_property(&r, &p)) {
        if (bytes_equal_str(p.value, JOB_REQUESTS_PROPERTY)) {
            return true;
        }
    }
    return false;
}

/* ---- $job/retry and $job/fail */

bool job_request_is_topic(struct bytes topic)
{
    return topic_starts_with(topic, RETRY_TOPIC) ||
           topic_starts_with(topic, FAIL_TOPIC);
}

static enum step_refusal parse_property(struct job_request *out,
                                        const struct property *p)
{
    struct job_failure *failure = &out->failure;
    uint64_t value = 0;
    if (bytes_equal_str(p->value, JOB_ATTEMPT_PROPERTY)) {
        if (out->attempt != 0 ||
            !parse_number(p->pair, 1, UINT16_MAX, &value)) {
            return STEP_BAD_ATTEMPT;
        }
        out->attempt = (uint16_t)value;
    } else if (bytes_equal_str(p->value, "job-delay-ms")) {
        if (failure->action != JOB_RETRY ||
            !parse_number(p->pair, 0, JOB_DELAY_MAX_MS, &value)) {
            return STEP_BAD_DELAY;
        }
        failure->action = JOB_RETRY_AFTER;
        failure->delay_ms = (uint32_t)value;
    } else if (bytes_equal_str(p->value, "job-started")) {
        if (bytes_equal_str(p->pair, "false") && failure->action == JOB_RETRY) {
            failure->action = JOB_RELEASE;
        } else if (!bytes_equal_str(p->pair, "true")) {
            return STEP_BAD_DELAY;
        }
    } else if ((typo_matches(p->value, "job-started") &&
                typo_matches(p->pair, "false")) ||
               typo_matches(p->value, "job-delay-ms") ||
               bytes_equal_str(p->value, "job-delay") ||
               bytes_equal_str(p->value, "delay")) {
        return STEP_BAD_DELAY;
    }
    return STEP_OK;
}

enum step_refusal job_request_parse(struct job_request *out, struct bytes topic,
                                    struct bytes properties)
{
    assert(job_request_is_topic(topic));
    bool retries = topic_starts_with(topic, RETRY_TOPIC);
    size_t at = strlen(retries ? RETRY_TOPIC "/" : FAIL_TOPIC "/");
    *out =
        (struct job_request){.failure.action = retries ? JOB_RETRY : JOB_FAIL};
    if (topic.len < at || !parse_number(bytes_of(topic.p + at, topic.len - at),
                                        1, UINT64_MAX, &out->id)) {
        return STEP_BAD_JOB_TOPIC;
    }
    struct reader r = reader_of(properties);
    struct property p;
    enum step_refusal refusal = STEP_OK;
    while (refusal == STEP_OK && next_user_property(&r, &p)) {
        refusal = parse_property(out, &p);
    }
    return refusal;
}

#define TRACE_HEAD_BYTES  1100U
#define TRACE_TAIL_BYTES  720U
#define TRACE_SLACK_BYTES 200U
#define TRACE_GAP         "[...]\n"
#define TRACE_GAP_MARKED  "[...]" JOB_FRAMES_MARK
_Static_assert(TRACE_HEAD_BYTES + sizeof TRACE_GAP_MARKED + TRACE_SLACK_BYTES +
                       TRACE_TAIL_BYTES <=
                   JOB_TRACE_MAX,
               "the parts of a long trace fit");

/* A client may treat one in a user property as a malformed packet. */
static bool is_noncharacter(const uint8_t *p, size_t len)
{
    const uint32_t point = utf8_code_point(p, len);
    return (point & 0xFFFFU) >= 0xFFFE || (point >= 0xFDD0 && point <= 0xFDEF);
}

static bool is_space(uint8_t c)
{
    return c == ' ' || (c >= '\t' && c <= '\r');
}

/* The character at `p`, or a '?' that replaces one byte. */
static struct bytes shown_character(const uint8_t *p, size_t left)
{
    size_t len = text_printable(p, left);
    return len == 0 || is_noncharacter(p, len) ? bytes_str("?")
                                               : bytes_of(p, len);
}

struct bytes job_error_clean(uint8_t out[static JOB_ERROR_MAX],
                             struct bytes payload)
{
    size_t used = 0;
    bool space = false;
    for (size_t at = 0; at < payload.len;) {
        const uint8_t *p = payload.p + at;
        if (is_space(*p)) {
            space = used > 0;
            at++;
            continue;
        }
        struct bytes shown = shown_character(p, payload.len - at);
        if (used + space + shown.len > JOB_ERROR_MAX) {
            break;
        }
        if (space) {
            out[used++] = ' ';
        }
        memcpy(out + used, shown.p, shown.len);
        used += shown.len;
        at += shown.len;
        space = false;
    }
    return bytes_of(out, used);
}

struct bytes job_error_without_frames(struct bytes error)
{
    const uint8_t *mark = error.len == 0
                              ? NULL
                              : memmem(error.p, error.len, JOB_FRAMES_MARK,
                                       strlen(JOB_FRAMES_MARK));
    if (mark != NULL) {
        error.len = (size_t)(mark - error.p);
    }
    return error;
}

struct bytes job_error_line(uint8_t out[static JOB_ERROR_MAX],
                            struct bytes error)
{
    return job_error_clean(out, job_error_without_frames(error));
}

bool job_error_is_trace(struct bytes error)
{
    return error.len > 0 && memchr(error.p, '\n', error.len) != NULL;
}

/* Writes at most text.len bytes, and returns their number. */
static size_t put_lines(uint8_t *out, struct bytes text)
{
    size_t used = 0;
    for (size_t at = 0; at < text.len;) {
        const uint8_t *p = text.p + at;
        struct bytes shown = shown_character(p, text.len - at);
        if (is_space(*p)) {
            shown = *p == '\n' || *p == '\t' ? bytes_of(p, 1) : bytes_str(" ");
        }
        at += shown.len;
        if (*p != '\r' || at == text.len || p[1] != '\n') {
            memcpy(out + used, shown.p, shown.len);
            used += shown.len;
        }
    }
    return used;
}

/* The start of the line, or else of the character, that is at most
 * TRACE_SLACK_BYTES before `at`. */
static size_t boundary_before(struct bytes text, size_t at)
{
    const size_t first = at - TRACE_SLACK_BYTES;
    const uint8_t *line = memrchr(text.p + first, '\n', TRACE_SLACK_BYTES);
    if (line != NULL) {
        return (size_t)(line - text.p) + 1;
    }
    const struct bytes rest = bytes_of(text.p + first, text.len - first);
    return first + utf8_truncate(rest, TRACE_SLACK_BYTES).len;
}

/* The text that replaces the bytes from `head` up to `tail`. It keeps the mark,
 * because a search for an error ends there. */
static const char *gap_between(struct bytes text, size_t head, size_t tail)
{
    size_t mark = job_error_without_frames(text).len;
    bool is_cut = mark + strlen(JOB_FRAMES_MARK) > head && mark + 1 < tail;
    return is_cut ? TRACE_GAP_MARKED : TRACE_GAP;
}

struct bytes job_trace_clean(uint8_t out[static JOB_TRACE_MAX],
                             struct bytes payload)
{
    while (payload.len > 0 && is_space(payload.p[0])) {
        payload = bytes_of(payload.p + 1, payload.len - 1);
    }
    while (payload.len > 0 && is_space(payload.p[payload.len - 1])) {
        payload.len--;
    }
    if (!job_error_is_trace(payload)) {
        return job_error_clean(out, payload);
    }
    if (payload.len <= JOB_TRACE_MAX) {
        return bytes_of(out, put_lines(out, payload));
    }
    size_t head = boundary_before(payload, TRACE_HEAD_BYTES);
    size_t tail = boundary_before(payload, payload.len - TRACE_TAIL_BYTES);
    size_t used = put_lines(out, bytes_of(payload.p, head));
    used += put_lines(out + used, bytes_str(gap_between(payload, head, tail)));
    used +=
        put_lines(out + used, bytes_of(payload.p + tail, payload.len - tail));
    return bytes_of(out, used);
}

/* ---- subscriptions */

_Static_assert(SHARE_PREFETCH_MAX == 1024, "a reason string names it");

const char *job_options_parse(struct job_options *out, struct bytes properties)
{
    struct reader r = reader_of(properties);
    struct property p;
    *out = (struct job_options){0};
    while (next_user_property(&r, &p)) {
        uint64_t value = 0;
        if (bytes_equal_str(p.value, "job-properties")) {
            out->properties = bytes_equal_str(p.pair, "true");
            if (!out->properties && !bytes_equal_str(p.pair, "false")) {
                return "job-properties must be true or false";
            }
        } else if (bytes_equal_str(p.value, "job-max-deliveries")) {
            /* Never refused: up to 0.6.0, the name was the application's. */
            out->max_deliveries = bytes_equal_str(p.pair, "true");
        } else if (bytes_equal_str(p.value, "job-concurrency")) {
            if (out->concurrency != 0 ||
                !parse_number(p.pair, 1, SHARE_PREFETCH_MAX, &value)) {
                return "job-concurrency must be one number from 1 to 1024";
            }
            out->concurrency = (uint16_t)value;
        } else if (typo_matches(p.value, "job-properties") ||
                   typo_matches(p.value, "job-concurrency")) {
            return "the user properties must be named exactly job-properties "
                   "and job-concurrency";
        }
    }
    out->max_deliveries &= out->properties;
    return NULL;
}

const char *job_token_parse(struct bytes *out, struct bytes properties)
{
    struct reader r = reader_of(properties);
    struct property p;
    *out = (struct bytes){0};
    while (next_user_property(&r, &p)) {
        if (!typo_matches(p.value, "job-token") &&
            !bytes_equal_str(p.value, "job-token")) {
            continue;
        }
        if (!bytes_equal_str(p.value, "job-token")) {
            return "the user property must be named exactly job-token";
        }
        if (out->len != 0 || p.pair.len < 16 || p.pair.len > 128) {
            return "job-token must be one random string of 16 to 128 bytes";
        }
        *out = p.pair;
    }
    return NULL;
}

/* Above the bits of the concurrency. */
#define OPTIONS_HAVE_CLAIM (UINT64_C(1) << 13)
#define OPTIONS_WANT_LIMIT (UINT64_C(1) << 14)

void job_options_encode(struct buf *out, struct job_options options)
{
    assert(job_options_are_set(options));
    buf_add_uvarint(out, (uint64_t)options.concurrency << 1 |
                             options.properties |
                             (options.max_deliveries ? OPTIONS_WANT_LIMIT : 0) |
                             (options.claim != 0 ? OPTIONS_HAVE_CLAIM : 0));
    if (options.claim != 0) {
        buf_add_u64(out, options.claim);
    }
}

struct job_options job_options_decode(struct reader *r)
{
    uint64_t value = reader_uvarint(r);
    bool has_claim = (value & OPTIONS_HAVE_CLAIM) != 0;
    uint64_t claim = has_claim ? reader_u64(r) : 0;
    bool wants_limit = (value & OPTIONS_WANT_LIMIT) != 0;
    uint64_t concurrency =
        (value & ~(OPTIONS_HAVE_CLAIM | OPTIONS_WANT_LIMIT)) >> 1;
    r->failed |= value == 0 || concurrency > SHARE_PREFETCH_MAX ||
                 (has_claim && claim == 0) || (wants_limit && (value & 1) == 0);
    return (struct job_options){.claim = claim,
                                .concurrency = (uint16_t)concurrency,
                                .properties = (value & 1) != 0,
                                .max_deliveries = wants_limit};
}
