#include "broker/state/history/history_json.h"

#include "base/clock.h"
#include "base/text.h"
#include "base/time/calendar.h"
#include "broker/mqtt/decimal.h"

/* The name of a field with its punctuation, measured at compile time. */
#define NAME(name) bytes_of(",\"" name "\":", sizeof(name) + 3)

static const char hex_digits[] = "0123456789abcdef";

static uint8_t *write_hex(uint8_t *at, uint64_t value, size_t digits)
{
    for (size_t i = digits; i-- > 0; value >>= 4U) {
        at[i] = (uint8_t)hex_digits[value & 0xFU];
    }
    return at + digits;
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
    if (text.len > 0) {
        buf_add(out, name.p, name.len);
        buf_add_u8(out, '"');
        text_escape_json(out, text, TEXT_JSON_NUMERIC);
        buf_add_u8(out, '"');
    }
}

/* For the broker's own words, which need no escaping. */
static void put_word(struct buf *out, struct bytes name, const char *word)
{
    struct bytes text = bytes_str(word);
    close_string(out, bytes_put(open_string(out, name, text.len), text));
}

static void put_id(struct buf *out, struct bytes name, uint64_t id)
{
    if (id != 0) {
        uint8_t *at = open_string(out, name, HISTORY_ID_DIGITS);
        close_string(out, write_hex(at, id, HISTORY_ID_DIGITS));
    }
}

static void put_message_id(struct buf *out, struct bytes name,
                           struct message_id id)
{
    if (id.number != 0) {
        uint8_t *at = open_string(out, name, (size_t)2 * HISTORY_ID_DIGITS);
        at = write_hex(at, id.time_ms, HISTORY_ID_DIGITS);
        close_string(out, write_hex(at, id.number, HISTORY_ID_DIGITS));
    }
}

/* As sinks send it. */
static void put_msgid(struct buf *out, const struct history_record *record)
{
    struct message_id id = record->shown_id;
    if (id.time_ms == 0) {
        id.time_ms = record->of_timer ? record->ended_ms : record->published_ms;
    }
    id.number = id.number != 0 ? id.number : record->message_id;
    put_message_id(out, NAME("msgid"), id);
    put_message_id(out, NAME("original_msgid"), record->original_id);
}

static void put_count(struct buf *out, struct bytes name, uint64_t count)
{
    if (count != 0) {
        struct decimal decimal;
        struct bytes digits = decimal_format(&decimal, count);
        buf_add(out, name.p, name.len);
        buf_add(out, digits.p, digits.len);
    }
}

static void put_time(struct buf *out, struct bytes name, uint64_t ms,
                     int64_t skew_ms)
{
    char text[32];
    if (ms != 0) {
        put_word(out, name, clock_rfc3339(calendar_shift(ms, skew_ms), text));
    }
}

void history_json_render(struct buf *out, const struct history_record *record)
{
    size_t start = out->len;
    put_msgid(out, record);
    put_id(out, NAME("timer_id"), record->timer_id);
    if (record->of_timer) {
        put_id(out, NAME("replaces"), record->replaces);
    } else if (record->job_id != 0) {
        struct decimal decimal;
        put_text(out, NAME("job_id"), decimal_format(&decimal, record->job_id));
    }
    put_text(out, NAME("delayed_id"), record->name);
    put_text(out, NAME("dedup_id"), record->dedup_id);
    put_text(out, NAME("topic"), record->topic);
    put_word(out, NAME("kind"), record->of_timer ? "timer" : "job");
    if (record->of_step) {
        buf_add_str(out, ",\"step\":true");
    }
    put_word(out, NAME("outcome"), history_outcome_name(record->outcome));
    put_text(out, NAME("reason"), record->reason);
    put_text(out, NAME("group"), record->group);
    put_text(out, NAME("consumer"), record->consumer);
    put_count(out, NAME("attempt"), record->attempt);
    put_count(out, NAME("count"), record->count);
    put_text(out, NAME("error"), record->error);
    put_text(out, NAME("owner"), record->owner);
    put_text(out, NAME("clientid"), record->client_id);
    put_text(out, NAME("caller"), record->caller);
    put_text(out, NAME("traceparent"), record->traceparent);
    put_time(out, NAME("published_at"), record->published_ms, record->skew_ms);
    put_time(out, NAME("due_at"), record->due_ms, record->skew_ms);
    put_time(out, NAME("started_at"), record->started_ms, record->skew_ms);
    put_time(out, NAME("ended_at"), record->ended_ms, record->skew_ms);
    buf_add_u8(out, '}');
    out->data[start] = '{'; /* in place of the first comma */
}
