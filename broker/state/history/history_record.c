#include "broker/state/history/history_record.h"

#include "base/utf8.h"
#include "broker/mqtt/property.h"
#include "broker/mqtt/step.h"
#include "broker/mqtt/stream_filter.h"

#include <assert.h>

/* The first byte. */
#define OF_TIMER     0x80U
#define OF_STEP      0x40U
#define IS_COPY      0x20U
#define HAS_CALLER   0x10U
#define OUTCOME_MASK 0x0FU
_Static_assert(HISTORY_OUTCOMES <= OUTCOME_MASK + 1, "an outcome has 4 bits");

#define KIND_SHIFT 24U /* in the header, the fields' bits are below this */

#define TOPIC_PREFIX STREAM_TOPIC "/" STREAM_HISTORY "/"
#define OUTCOME(name)                                                          \
    {name, TOPIC_PREFIX "job/" name, TOPIC_PREFIX "timer/" name}

static const struct {
    const char *name, *job_topic, *timer_topic;
} outcomes[HISTORY_OUTCOMES] = {
    [HISTORY_ACKNOWLEDGED] = OUTCOME("acknowledged"),
    [HISTORY_DEAD_LETTER] = OUTCOME("dead_letter"),
    [HISTORY_DROPPED] = OUTCOME("dropped"),
    [HISTORY_TIMED_OUT] = OUTCOME("timed_out"),
    [HISTORY_REJECTED] = OUTCOME("rejected"),
    [HISTORY_RETURNED] = OUTCOME("returned"),
    [HISTORY_SCHEDULED] = OUTCOME("scheduled"),
    [HISTORY_REPLACED] = OUTCOME("replaced"),
    [HISTORY_CANCELLED] = OUTCOME("cancelled"),
    [HISTORY_FIRED] = OUTCOME("fired"),
    [HISTORY_SETTLED] = OUTCOME("settled"),
    [HISTORY_REFUSED] = OUTCOME("refused"),
};

const char *history_outcome_name(enum history_outcome outcome)
{
    assert(outcome < HISTORY_OUTCOMES);
    return outcomes[outcome].name;
}

struct bytes history_record_topic(struct bytes encoded)
{
    if (encoded.len == 0 || (encoded.p[0] & OUTCOME_MASK) >= HISTORY_OUTCOMES) {
        return bytes_str(TOPIC_PREFIX "malformed");
    }
    unsigned outcome = encoded.p[0] & OUTCOME_MASK;
    return bytes_str((encoded.p[0] & OF_TIMER) != 0
                         ? outcomes[outcome].timer_topic
                         : outcomes[outcome].job_topic);
}

/* ---- the fields, in the order of their bits and values */

enum field_type {
    FIELD_NUMBER,
    FIELD_TIME, /* most are near ended_ms, so the XOR has one or two bytes */
    FIELD_TEXT
};

#define FIELD(type, member) {type, offsetof(struct history_record, member)}

static const struct field {
    enum field_type type;
    size_t offset;
} fields[] = {
    FIELD(FIELD_NUMBER, ended_ms),
    FIELD(FIELD_TIME, published_ms),
    FIELD(FIELD_TIME, started_ms),
    FIELD(FIELD_TIME, due_ms),
    FIELD(FIELD_NUMBER, message_id),
    FIELD(FIELD_NUMBER, attempt),
    FIELD(FIELD_TEXT, topic),
    FIELD(FIELD_TEXT, group),
    FIELD(FIELD_TEXT, consumer),
    FIELD(FIELD_NUMBER, timer_id),
    FIELD(FIELD_TEXT, name),
    FIELD(FIELD_TEXT, dedup_id),
    FIELD(FIELD_TEXT, traceparent),
    FIELD(FIELD_TEXT, reason),
    FIELD(FIELD_TEXT, owner),
    FIELD(FIELD_TEXT, client_id),
    FIELD(FIELD_NUMBER, replaces),
    FIELD(FIELD_NUMBER, count),
    FIELD(FIELD_TEXT, error),
    FIELD(FIELD_NUMBER, skew_ms),
    FIELD(FIELD_TIME, shown_id.time_ms),
    FIELD(FIELD_NUMBER, shown_id.number),
    FIELD(FIELD_TIME, original_id.time_ms),
    FIELD(FIELD_NUMBER, original_id.number),
};
#define FIELDS (sizeof fields / sizeof *fields)
_Static_assert(FIELDS <= KIND_SHIFT, "each field has a bit in the header");
static const struct field caller_field = FIELD(FIELD_TEXT, caller);

/* ---- encoding */

struct bytes history_text_cut(struct bytes text)
{
    return utf8_truncate(text, HISTORY_TEXT_MAX);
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

void history_record_set_properties(struct history_record *record,
                                   struct bytes properties)
{
    record->dedup_id = user_property(properties, STEP_KEY_PROPERTY);
    record->traceparent = utf8_truncate(
        user_property(properties, "traceparent"), HISTORY_TRACEPARENT_MAX);
}

/* False if the field is left out. */
static bool encode_field(struct buf *out, const struct history_record *record,
                         const struct field *field)
{
    const void *member = (const uint8_t *)record + field->offset;
    if (field->type == FIELD_TEXT) {
        struct bytes text = history_text_cut(*(const struct bytes *)member);
        if (text.len > 0) {
            buf_add_blob(out, text);
        }
        return text.len > 0;
    }
    uint64_t number = *(const uint64_t *)member;
    if (number != 0) {
        buf_add_uvarint(out, field->type == FIELD_TIME
                                 ? number ^ record->ended_ms
                                 : number);
    }
    return number != 0;
}

void history_record_encode(struct buf *out, const struct history_record *record)
{
    assert(record->outcome < HISTORY_OUTCOMES);
    size_t start = out->len;
    uint32_t kind = record->outcome | (record->of_timer ? OF_TIMER : 0) |
                    (record->of_step ? OF_STEP : 0) |
                    (record->is_copy ? IS_COPY : 0);
    uint32_t header = kind << KIND_SHIFT;
    buf_add_u32(out, 0);
#pragma GCC unroll 24 /* so that the table is resolved at compile time */
    for (size_t i = 0; i < FIELDS; i++) {
        header |= (uint32_t)encode_field(out, record, &fields[i]) << i;
    }
    if (encode_field(out, record, &caller_field)) {
        header |= HAS_CALLER << KIND_SHIFT;
    }
    buf_put_u32_at(out, start, header);
}

/* ---- decoding */

static void decode_field(struct history_record *record, struct reader *r,
                         const struct field *field)
{
    void *member = (uint8_t *)record + field->offset;
    if (field->type == FIELD_TEXT) {
        struct bytes text = reader_blob(r);
        r->failed |= text.len > HISTORY_TEXT_MAX;
        *(struct bytes *)member = text;
    } else {
        uint64_t base = field->type == FIELD_TIME ? record->ended_ms : 0;
        *(uint64_t *)member = reader_uvarint(r) ^ base;
    }
}

bool history_record_decode(struct history_record *out, struct bytes encoded)
{
    struct reader r = reader_of(encoded);
    uint32_t header = reader_u32(&r);
    uint32_t kind = header >> KIND_SHIFT;
    uint32_t present = header & ((1U << KIND_SHIFT) - 1);
    if ((kind & OUTCOME_MASK) >= HISTORY_OUTCOMES || present >> FIELDS != 0) {
        return false;
    }
    *out = (struct history_record){
        .of_timer = (kind & OF_TIMER) != 0,
        .of_step = (kind & OF_STEP) != 0,
        .is_copy = (kind & IS_COPY) != 0,
        .outcome = (enum history_outcome)(kind & OUTCOME_MASK)};
    for (; present != 0; present &= present - 1) {
        decode_field(out, &r, &fields[__builtin_ctz(present)]);
    }
    if ((kind & HAS_CALLER) != 0) {
        decode_field(out, &r, &caller_field);
    }
    return reader_done(&r);
}
