/* One record of the history, and the compact form in which it is stored.
 * history_json.h renders it for readers. Equal input gives equal bytes on every
 * node. Pure.
 *
 *   1 byte    the outcome, and four flags
 *   3 bytes   a bit for each field that is not 0 or empty
 *   then      those fields: a number as a uvarint, and a string as a blob
 *   last      the caller as a blob, if its flag is set */
#ifndef BROKER_STATE_HISTORY_HISTORY_RECORD_H
#define BROKER_STATE_HISTORY_HISTORY_RECORD_H

#include "base/bytes.h"
#include "broker/mqtt/identity.h"

/* Encoding cuts longer strings, at the start of a character. */
#define HISTORY_TEXT_MAX        1024U /* bytes */
#define HISTORY_TRACEPARENT_MAX 256U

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
    /* These two are stored from TIMEOUT_GUARDS_LEVEL on. */
    HISTORY_SETTLED, /* before that: HISTORY_CANCELLED, with the same reason */
    HISTORY_REFUSED, /* a step came after the timer had ended */
    HISTORY_OUTCOMES
};
const char *history_outcome_name(enum history_outcome outcome);
#define HISTORY_REASON_STEP "step" /* of a settled timer */

/* A field that is 0 or empty is left out. Times are cluster times. */
struct history_record {
    bool of_timer;
    bool of_step; /* the job of a step that has settled the timer */
    /* With of_step: the job's queue has the policy `history`, and so also has
     * a record of this event without the timer. */
    bool is_copy;
    enum history_outcome outcome;
    struct bytes reason;
    uint64_t message_id;                     /* the number of its body */
    struct message_id shown_id, original_id; /* as in its identity tag */
    uint64_t timer_id;
    union {
        uint64_t replaces; /* of a timer */
        uint64_t job_id;   /* with the policy `history`: HISTORY_JOB_ID_LEVEL */
    };
    struct bytes name; /* of the timer */
    struct bytes topic;
    struct bytes dedup_id, traceparent;
    struct bytes group, consumer, error;
    struct bytes owner, client_id;
    struct bytes caller; /* of the API, as key:NAME or user:NAME */
    uint64_t attempt;
    uint64_t count; /* of the jobs that a summary stands for */
    uint64_t published_ms, due_ms, started_ms, ended_ms;
    int64_t
        skew_ms; /* turns these times into dates; see base/time/calendar.h */
};

/* Sets dedup_id and traceparent to views into a message's property list. */
void history_record_set_properties(struct history_record *record,
                                   struct bytes properties);

/* What encoding keeps of a string. */
struct bytes history_text_cut(struct bytes text);
void history_record_encode(struct buf *out,
                           const struct history_record *record);
/* The strings are views into `encoded`. False if that is malformed. Accepts any
 * input. */
bool history_record_decode(struct history_record *out, struct bytes encoded);
/* The topic that readers see: $stream/avocet.history/KIND/OUTCOME. It is a
 * constant, and a valid topic for any input. */
struct bytes history_record_topic(struct bytes encoded);

#endif
