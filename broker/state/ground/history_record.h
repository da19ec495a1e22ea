/* One record of the history: a flat JSON object, as docs/history.md describes
 * it. Equal input gives equal bytes on every node. Pure. */
#ifndef BROKER_STATE_GROUND_HISTORY_RECORD_H
#define BROKER_STATE_GROUND_HISTORY_RECORD_H

#include "base/bytes.h"

/* Longer strings are cut, at the start of a character. */
#define HISTORY_TEXT_MAX 1024U /* bytes */
/* The hexadecimal digits of an id. A msgid has a time of as many before it. */
#define HISTORY_ID_DIGITS 16U

enum history_outcome {
    /* Of a job. One of the first three is its last record. */
    HISTORY_ACKNOWLEDGED,
    HISTORY_DEAD_LETTER,
    HISTORY_DROPPED, /* also of a timer */
    HISTORY_TIMED_OUT,
    HISTORY_REJECTED,
    HISTORY_RETURNED,
    /* Of a timer. */
    HISTORY_SCHEDULED,
    HISTORY_REPLACED,
    HISTORY_CANCELLED,
    HISTORY_FIRED,
    HISTORY_OUTCOMES
};
const char *history_outcome_name(enum history_outcome outcome);

/* A field that is 0 or empty is left out. Times are cluster times. */
struct history_record {
    bool of_timer;
    enum history_outcome outcome;
    const char *reason; /* is not escaped; may be NULL */
    uint64_t message_id;
    uint64_t timer_id, replaces;
    struct bytes name; /* of the timer */
    struct bytes topic;
    struct bytes properties; /* the message's: for dedup-id and traceparent */
    struct bytes group, consumer, error;
    struct bytes owner, client_id;
    uint64_t attempt;
    uint64_t count; /* of the jobs that a summary stands for */
    uint64_t published_ms, due_ms, started_ms, ended_ms;
};

/* Remembers formatted minutes, because formatting a date costs more than the
 * rest of a record. Zero-initialised is valid. */
#define HISTORY_CALENDAR_SLOTS 64U
struct history_calendar {
    struct history_minute {
        uint64_t minute;
        uint8_t length; /* of `text`; 0: the slot is empty */
        char text[32];  /* ends with the colon before the seconds */
    } slots[HISTORY_CALENDAR_SLOTS];
};

void history_record_encode(struct buf *out, const struct history_record *record,
                           struct history_calendar *calendar);
/* Appends the topic of its message: $stream/avocet.history/KIND/OUTCOME. */
void history_record_topic(struct buf *out, const struct history_record *record);
/* Appends a string as a record holds it: cut, escaped, and without quotes. */
void history_escape(struct buf *out, struct bytes text);

/* Views into a record. A string's value is still escaped. */
struct history_field {
    struct bytes name, value;
};
/* Reads the next field of an encoded record. False at its end, or if it is
 * malformed. Accepts any input. */
bool history_field_next(struct reader *record, struct history_field *out);
/* What a search by name or id compares with this field: a name, a dedup-id or
 * the digits of an id. Empty for other fields, which all follow these. */
struct bytes history_field_key(const struct history_field *field);

#endif
