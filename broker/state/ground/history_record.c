#include "broker/state/ground/history_record.h"

#include "base/clock.h"
#include "base/utf8.h"
#include "broker/mqtt/property.h"
#include "broker/mqtt/step.h"
#include "broker/mqtt/stream_filter.h"

#include <assert.h>

#define TRACEPARENT_MAX 256U /* bytes */
#define MINUTE_MS       60000U
#define SECONDS_FORM    "00.000Z"
#define ESCAPED_MAX     6U /* bytes that one byte may become */

/* The name of a field with its punctuation, measured at compile time. */
#define NAME(name) bytes_of(",\"" name "\":", sizeof(name) + 3)

static const char hex_digits[] = "0123456789abcdef";

const char *history_outcome_name(enum history_outcome outcome)
{
    static const char *const names[HISTORY_OUTCOMES] = {
        [HISTORY_ACKNOWLEDGED] = "acknowledged",
        [HISTORY_DEAD_LETTER] = "dead_letter",
        [HISTORY_DROPPED] = "dropped",
        [HISTORY_TIMED_OUT] = "timed_out",
        [HISTORY_REJECTED] = "rejected",
        [HISTORY_RETURNED] = "returned",
        [HISTORY_SCHEDULED] = "scheduled",
        [HISTORY_REPLACED] = "replaced",
        [HISTORY_CANCELLED] = "cancelled",
        [HISTORY_FIRED] = "fired",
    };
    assert(outcome < HISTORY_OUTCOMES);
    return names[outcome];
}

/* ---- encoding */

static struct bytes cut(struct bytes text, size_t max)
{
    if (text.len <= max) {
        return text;
    }
    while (max > 0 && (text.p[max] & 0xC0U) == 0x80U) {
        max--;
    }
    return bytes_of(text.p, max);
}

static uint8_t *write_hex(uint8_t *at, uint64_t value, size_t digits)
{
    for (size_t i = digits; i-- > 0; value >>= 4U) {
        at[i] = (uint8_t)hex_digits[value & 0xFU];
    }
    return at + digits;
}

/* A byte that is not UTF-8 becomes U+FFFD. */
static uint8_t *write_escaped(uint8_t *at, struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.p[i];
        if (c >= ' ' && c < 0x80 && c != '"' && c != '\\') {
            *at++ = c;
            continue;
        }
        size_t size = c < 0x80 ? 1 : utf8_character(text.p + i, text.len - i);
        if (size == 0 || c < ' ') {
            at = bytes_put(at, bytes_str("\\u"));
            at = write_hex(at, size == 0 ? 0xFFFD : c, 4);
        } else if (size > 1) {
            at = bytes_put(at, bytes_of(text.p + i, size));
            i += size - 1;
        } else {
            *at++ = '\\';
            *at++ = c;
        }
    }
    return at;
}

void history_escape(struct buf *out, struct bytes text)
{
    text = cut(text, HISTORY_TEXT_MAX);
    uint8_t *at = buf_reserve(out, text.len * ESCAPED_MAX + 1);
    out->len = (size_t)(write_escaped(at, text) - out->data);
}

/* Returns where at most `max` bytes of the string go. */
static uint8_t *open_string(struct buf *out, struct bytes name, size_t max)
{
    uint8_t *at = bytes_put(buf_reserve(out, name.len + max + 2), name);
    *at = '"';
    return at + 1;
}

static void close_string(struct buf *out, uint8_t *at)
{
    *at = '"';
    out->len = (size_t)(at + 1 - out->data);
}

static void put_text(struct buf *out, struct bytes name, struct bytes text)
{
    text = cut(text, HISTORY_TEXT_MAX);
    if (text.len > 0) {
        uint8_t *at = open_string(out, name, text.len * ESCAPED_MAX);
        close_string(out, write_escaped(at, text));
    }
}

/* For the broker's own words, which need no escaping. */
static void put_word(struct buf *out, struct bytes name, const char *word)
{
    struct bytes text = bytes_str(word);
    if (text.len > 0) {
        close_string(out, bytes_put(open_string(out, name, text.len), text));
    }
}

static void put_id(struct buf *out, struct bytes name, uint64_t id)
{
    if (id != 0) {
        uint8_t *at = open_string(out, name, HISTORY_ID_DIGITS);
        close_string(out, write_hex(at, id, HISTORY_ID_DIGITS));
    }
}

/* As sinks send it. */
static void put_msgid(struct buf *out, const struct history_record *record)
{
    if (record->message_id == 0) {
        return;
    }
    uint64_t ms = record->of_timer ? record->ended_ms : record->published_ms;
    uint8_t *at =
        open_string(out, NAME("msgid"), (size_t)2 * HISTORY_ID_DIGITS);
    at = write_hex(at, ms, HISTORY_ID_DIGITS);
    close_string(out, write_hex(at, record->message_id, HISTORY_ID_DIGITS));
}

static void put_number(struct buf *out, struct bytes name, uint64_t number)
{
    uint8_t digits[sizeof "18446744073709551615"];
    size_t first = sizeof digits;
    for (; number > 0; number /= 10) {
        digits[--first] = (uint8_t)('0' + number % 10);
    }
    if (first < sizeof digits) {
        buf_add(out, name.p, name.len);
        buf_add(out, digits + first, sizeof digits - first);
    }
}

static struct bytes minute_text(struct history_calendar *calendar,
                                uint64_t minute)
{
    struct history_minute *slot =
        &calendar->slots[minute % HISTORY_CALENDAR_SLOTS];
    if (slot->length == 0 || slot->minute != minute) {
        size_t length = strlen(clock_rfc3339(minute * MINUTE_MS, slot->text));
        slot->minute = minute;
        slot->length = (uint8_t)(length - (sizeof SECONDS_FORM - 1));
    }
    return bytes_of(slot->text, slot->length);
}

static void put_time(struct buf *out, struct bytes name, uint64_t ms,
                     struct history_calendar *calendar)
{
    /* As clock_rfc3339(), it stops at the end of the year 9999. */
    const uint64_t last_ms = UINT64_C(253402300799999);
    if (ms == 0) {
        return;
    }
    ms = ms < last_ms ? ms : last_ms;
    struct bytes minute = minute_text(calendar, ms / MINUTE_MS);
    unsigned rest = (unsigned)(ms % MINUTE_MS);
    uint8_t *at = open_string(out, name, minute.len + sizeof SECONDS_FORM);
    at = bytes_put(at, minute);
    *at++ = (uint8_t)('0' + rest / 10000);
    *at++ = (uint8_t)('0' + rest / 1000 % 10);
    *at++ = '.';
    *at++ = (uint8_t)('0' + rest / 100 % 10);
    *at++ = (uint8_t)('0' + rest / 10 % 10);
    *at++ = (uint8_t)('0' + rest % 10);
    *at++ = 'Z';
    close_string(out, at);
}

static struct bytes user_property(struct bytes properties, const char *name)
{
    struct reader r = reader_of(properties);
    struct property p;
    while (reader_left(&r) > 0 && property_next(&r, &p)) {
        if (p.id == PROPERTY_USER && bytes_equal_str(p.value, name)) {
            return p.pair;
        }
    }
    return (struct bytes){0};
}

static const char *kind_of(const struct history_record *record)
{
    return record->of_timer ? "timer" : "job";
}

void history_record_encode(struct buf *out, const struct history_record *record,
                           struct history_calendar *calendar)
{
    size_t start = out->len;
    put_msgid(out, record);
    put_id(out, NAME("timer_id"), record->timer_id);
    put_id(out, NAME("replaces"), record->replaces);
    put_text(out, NAME("delayed_id"), record->name);
    put_text(out, NAME("dedup_id"),
             user_property(record->properties, STEP_KEY_PROPERTY));
    put_text(out, NAME("topic"), record->topic);
    put_word(out, NAME("kind"), kind_of(record));
    put_word(out, NAME("outcome"), history_outcome_name(record->outcome));
    put_word(out, NAME("reason"), record->reason);
    put_text(out, NAME("group"), record->group);
    put_text(out, NAME("consumer"), record->consumer);
    put_number(out, NAME("attempt"), record->attempt);
    put_number(out, NAME("count"), record->count);
    put_text(out, NAME("error"), record->error);
    put_text(out, NAME("owner"), record->owner);
    put_text(out, NAME("clientid"), record->client_id);
    put_text(
        out, NAME("traceparent"),
        cut(user_property(record->properties, "traceparent"), TRACEPARENT_MAX));
    put_time(out, NAME("published_at"), record->published_ms, calendar);
    put_time(out, NAME("due_at"), record->due_ms, calendar);
    put_time(out, NAME("started_at"), record->started_ms, calendar);
    put_time(out, NAME("ended_at"), record->ended_ms, calendar);
    buf_add_u8(out, '}');
    out->data[start] = '{'; /* in place of the first comma */
}

void history_record_topic(struct buf *out, const struct history_record *record)
{
    buf_add_str(out, STREAM_TOPIC "/" STREAM_HISTORY "/");
    buf_add_str(out, kind_of(record));
    buf_add_u8(out, '/');
    buf_add_str(out, history_outcome_name(record->outcome));
}

/* ---- decoding */

/* Does an odd number of backslashes precede this byte of the text? */
static bool is_escaped(const uint8_t *text, size_t at)
{
    size_t first = at;
    while (first > 0 && text[first - 1] == '\\') {
        first--;
    }
    return (at - first) % 2 == 1;
}

/* The offset of the closing quote, or `size` if there is none. */
static size_t string_length(const uint8_t *text, size_t size)
{
    for (size_t at = 0; at < size; at++) {
        const uint8_t *quote = memchr(text + at, '"', size - at);
        if (quote == NULL) {
            break;
        }
        at = (size_t)(quote - text);
        if (!is_escaped(text, at)) {
            return at;
        }
    }
    return size;
}

/* Reads up to the closing quote, and past it. */
static struct bytes read_string(struct reader *r)
{
    struct bytes text = reader_bytes(r, string_length(r->p, reader_left(r)));
    (void)reader_u8(r);
    return text;
}

bool history_field_next(struct reader *record, struct history_field *out)
{
    uint8_t before = reader_u8(record);
    if ((before != '{' && before != ',') || reader_u8(record) != '"') {
        return false;
    }
    out->name = read_string(record);
    if (reader_u8(record) != ':' || reader_left(record) == 0) {
        return false;
    }
    if (*record->p == '"') {
        (void)reader_u8(record);
        out->value = read_string(record);
        return !record->failed;
    }
    size_t digits = 0;
    while (digits < reader_left(record) && record->p[digits] >= '0' &&
           record->p[digits] <= '9') {
        digits++;
    }
    out->value = reader_bytes(record, digits);
    return digits > 0;
}

struct bytes history_field_key(const struct history_field *field)
{
    struct bytes name = field->name;
    struct bytes value = field->value;
    if (bytes_equal_str(name, "msgid") && value.len > HISTORY_ID_DIGITS) {
        return bytes_of(value.p + value.len - HISTORY_ID_DIGITS,
                        HISTORY_ID_DIGITS);
    }
    bool is_key = bytes_equal_str(name, "timer_id") ||
                  bytes_equal_str(name, "replaces") ||
                  bytes_equal_str(name, "delayed_id") ||
                  bytes_equal_str(name, "dedup_id");
    return is_key ? value : (struct bytes){0};
}
