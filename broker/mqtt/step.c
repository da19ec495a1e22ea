#include "broker/mqtt/step.h"

#include "base/hash.h"
#include "broker/mqtt/decimal.h"
#include "broker/mqtt/job_result.h"
#include "broker/mqtt/property.h"
#include "broker/mqtt/reason.h"
#include "broker/mqtt/schedule.h"
#include "broker/mqtt/topic.h"
#include "broker/mqtt/typos.h"

#include <assert.h>
#include <string.h>

#define PREFIX "$dedup"

/* 0x80 and 0x83 make a client acknowledge a job or refund a payment, so no
 * other refusal may use them. */
static const struct {
    uint8_t code;
    const char *text;
} refusals[STEP_REFUSALS] = {
    [STEP_BAD_KEY] = {REASON_TOPIC_NAME_INVALID,
                      "dedup-id must have 1 to 128 bytes of UTF-8"},
    [STEP_BAD_JOB] = {REASON_TOPIC_NAME_INVALID,
                      "job-ack must be the job-id of a delivery"},
    [STEP_BAD_NAME] = {REASON_TOPIC_NAME_INVALID,
                       "delayed-cancel must have 1 to 64 bytes, without / ; + "
                       "and #"},
    [STEP_BAD_TOPIC] = {REASON_TOPIC_NAME_INVALID,
                        "use $dedup/KEY/TOPIC or $dedup/KEY/$delayed/DELAY/"
                        "TOPIC; TOPIC cannot start with $dedup or $job"},
    [STEP_CONFLICT] = {REASON_TOPIC_NAME_INVALID,
                       "dedup-id, job-ack or delayed-cancel has two different "
                       "values"},
    [STEP_MISSPELT] = {REASON_TOPIC_NAME_INVALID,
                       "the user properties must be named exactly dedup-id and "
                       "delayed-cancel"},
    [STEP_NEEDS_KEY] = {REASON_TOPIC_NAME_INVALID,
                        "delayed-cancel requires dedup-id"},
    [STEP_NEEDS_QOS] = {REASON_TOPIC_NAME_INVALID,
                        "job-set, dedup-id, job-ack and delayed-cancel "
                        "require QoS 1 or 2"},
    [STEP_IN_WILL] = {REASON_TOPIC_NAME_INVALID,
                      "a will cannot use dedup-id, job-ack or delayed-cancel"},
    [STEP_SCHEDULE_OVER] = {REASON_TOPIC_NAME_INVALID,
                            "the schedule ends before its first due time"},
    [STEP_TOO_LARGE] = {REASON_QUOTA_EXCEEDED,
                        "the message exceeds the size limit; send a smaller "
                        "payload, or raise message_size_limit"},
    [STEP_FROZEN] = {REASON_QUOTA_EXCEEDED,
                     "the cluster is frozen after a restore; retry after "
                     "'avocetctl cluster unfreeze'"},
    [STEP_KEYS_FULL] = {REASON_QUOTA_EXCEEDED,
                        "dedup-id: max_dedup_keys is reached; retry later"},
    [STEP_TENANT_FULL] = {REASON_QUOTA_EXCEEDED, "a tenant is at its bound"},
    [STEP_JOB_ON_DISK] = {REASON_QUOTA_EXCEEDED,
                          "job-ack: the job may be waiting on disk for another "
                          "attempt; retry later"},
    [STEP_JOB_FINISHED] = {REASON_UNSPECIFIED,
                           "job-ack: the job is already finished"},
    [STEP_JOB_NOT_DELIVERED] = {REASON_NOT_AUTHORIZED,
                                "job-ack: the job was not delivered to this "
                                "session"},
    [STEP_NOT_PENDING] = {REASON_IMPLEMENTATION_SPECIFIC,
                          "delayed-cancel: no delayed message of this name is "
                          "pending"},
    [STEP_READDRESSED] = {REASON_IMPLEMENTATION_SPECIFIC,
                          "delayed-cancel: this key and payload were already "
                          "accepted for another topic"},
    [STEP_BAD_REQUIRED] = {REASON_TOPIC_NAME_INVALID,
                           "job-required must be true, requires dedup-id, and "
                           "cannot be used with $delayed"},
    [STEP_NO_GROUP] = {REASON_TOPIC_NAME_INVALID,
                       "job-required: no group stores this topic; start a "
                       "consumer or declare the group"},
    [STEP_NAME_SETTLED] = {REASON_TOPIC_NAME_INVALID,
                           "this time-out is already settled, for example by a "
                           "payment; set once to true to ignore a repeat, or "
                           "to false to reuse the name (in a $delayed topic: "
                           ";once or ;once=false)"},
    [STEP_NAME_OF_RIVAL] = {REASON_TOPIC_NAME_INVALID,
                            "another login has a pending or settled time-out "
                            "with this name and topic; name its owner, or put "
                            "both logins into a tenant with shared_names"},
    [STEP_NAME_FORGOTTEN] = {REASON_TOPIC_NAME_INVALID,
                             "once: the due time precedes the oldest "
                             "remembered name, so this time-out may have "
                             "ended; to publish it anyway, leave once out"},
    [STEP_EMPTY_TIMEOUT] = {REASON_TOPIC_NAME_INVALID,
                            "an empty payload cancels a time-out, and this "
                            "name is unknown; add a payload to set it, or use "
                            "the delay 0 to cancel"},
    [STEP_BAD_JOB_TOPIC] = {REASON_TOPIC_NAME_INVALID,
                            "use $job/retry/JOB-ID or $job/fail/JOB-ID, with "
                            "the job-id of a delivery"},
    [STEP_BAD_ATTEMPT] = {REASON_TOPIC_NAME_INVALID,
                          "job-attempt must be given once, as in the delivery"},
    [STEP_BAD_DELAY] =
        {REASON_TOPIC_NAME_INVALID,
         "only $job/retry takes a delay: one job-delay-ms from 0 to 86400000, "
         "or job-started=false, spelt exactly so"},
    [STEP_JOB_NOT_HELD] = {REASON_NOT_AUTHORIZED,
                           "this connection does not hold the job; retry or "
                           "fail a job before you acknowledge it"},
    [STEP_JOB_AMBIGUOUS] =
        {REASON_TOPIC_NAME_INVALID,
         "this may repeat the request for an earlier attempt; add job-attempt"},
    [STEP_JOB_QOS2] = {REASON_TOPIC_NAME_INVALID,
                       "retrying a QoS 2 job requires redeliver_qos2; set it, "
                       "or use $job/fail"},
    [STEP_BAD_RESULT] = {REASON_TOPIC_NAME_INVALID,
                         "job-result-topic must be one topic of at most 1024 "
                         "bytes, without wildcards or a leading $, and "
                         "requires dedup-id"},
    [STEP_BAD_EXPIRY] = {REASON_TOPIC_NAME_INVALID,
                         "retained-expiry must be a number of seconds from 1 "
                         "to 4294967294"},
    [STEP_RESULT_UNAVAILABLE] = {REASON_TOPIC_NAME_INVALID,
                                 "job-result-topic needs retain_available, "
                                 "and the cluster's upgrade to be finished"},
    [STEP_RETAINED_FULL] = {REASON_QUOTA_EXCEEDED,
                            "max_retained_messages or max_retained_bytes is "
                            "reached; delete retained messages, or raise it"},
    [STEP_ATTEMPT_OVER] = {REASON_NOT_AUTHORIZED,
                           "if-job-unfinished: this attempt has ended, and the "
                           "job has returned to its queue"},
    [STEP_BAD_SET] = {REASON_TOPIC_NAME_INVALID,
                      "open a job set with job-set-size (0 to 1000000) on a "
                      "named delayed message that has a payload and does not "
                      "repeat; add a job without a delay, with job-set and "
                      "job-set-index; use neither with job-ack or "
                      "delayed-cancel"},
    [STEP_SET_LEVEL] = {REASON_TOPIC_NAME_INVALID,
                        "job sets are available once all nodes are upgraded"},
    [STEP_SET_NOT_OPEN] = {REASON_IMPLEMENTATION_SPECIFIC,
                           "job-set: no job set of this name is open"},
    [STEP_SET_INDEX] = {REASON_TOPIC_NAME_INVALID,
                        "job-set-index: add the jobs in order, from 0 to the "
                        "set's size less 1; an earlier one may have been "
                        "refused"},
    [STEP_SET_OTHER_JOBS] = {REASON_TOPIC_NAME_INVALID,
                             "job-set: a repeat differs from the jobs that "
                             "the set has; repeat the same jobs in the same "
                             "order, each with the same dedup-id or payload, "
                             "or cancel the set and use a new name"},
    [STEP_SET_TOO_OLD] = {REASON_TOPIC_NAME_INVALID,
                          "job-set: the set is too old for latest_only, which "
                          "has forgotten newer jobs; cancel it, and open a "
                          "new one with current data"},
    [STEP_SET_AMBIGUOUS] = {REASON_TOPIC_NAME_INVALID,
                            "job-set: several queues store this topic, but a "
                            "set counts one; use a topic of a single queue"},
    [STEP_SET_NAME_IN_USE] = {REASON_TOPIC_NAME_INVALID,
                              "a job set cannot be resized, replaced or "
                              "settled, and cannot replace a time-out; use "
                              "another name, or cancel this one"},
    [STEP_NO_MEMORY] = {REASON_QUOTA_EXCEEDED,
                        "this node is too near its memory limit for a message "
                        "of this size; retry later, or raise memory_limit"},
};

uint8_t step_refusal_code(enum step_refusal refusal)
{
    assert(refusal > STEP_OK && refusal < STEP_REFUSALS);
    return refusals[refusal].code;
}

const char *step_refusal_text(enum step_refusal refusal)
{
    assert(refusal > STEP_OK && refusal < STEP_REFUSALS);
    return refusals[refusal].text;
}

/* ---- values */

static enum step_refusal set_text(struct bytes *to, struct bytes value)
{
    if (to->len > 0 && !bytes_equal(*to, value)) {
        return STEP_CONFLICT;
    }
    *to = value;
    return STEP_OK;
}

enum step_refusal step_set_key(struct step *step, struct bytes key)
{
    bool valid = key.len > 0 && key.len <= STEP_KEY_MAX && utf8_valid(key);
    return valid ? set_text(&step->key, key) : STEP_BAD_KEY;
}

enum step_refusal step_set_cancel(struct step *step, struct bytes name)
{
    bool valid = schedule_id_valid(name) && utf8_valid(name);
    return valid ? set_text(&step->cancel, name) : STEP_BAD_NAME;
}

static enum step_refusal set_job(struct step *step, struct bytes text,
                                 bool keeps_job)
{
    uint64_t id = decimal_parse(text);
    if (id == 0) {
        return STEP_BAD_JOB;
    }
    if (step->job != 0 && (step->job != id || step->keeps_job != keeps_job)) {
        return STEP_CONFLICT;
    }
    step->job = id;
    step->keeps_job = keeps_job;
    return STEP_OK;
}

static enum step_refusal set_result(struct step *step, struct bytes topic)
{
    bool valid =
        topic.len <= JOB_RESULT_TOPIC_MAX && job_result_topic_valid(topic);
    return valid && set_text(&step->result, topic) == STEP_OK ? STEP_OK
                                                              : STEP_BAD_RESULT;
}

enum step_refusal step_set_job_set(struct step *step, struct bytes name)
{
    if (!schedule_id_valid(name) || !utf8_valid(name) ||
        set_text(&step->set.name, name) != STEP_OK) {
        return STEP_BAD_SET;
    }
    if (step->set.action == JOB_SET_NONE) {
        step->set.action = JOB_SET_READ; /* unless an index follows */
    }
    return STEP_OK;
}

enum step_refusal step_set_job_set_number(struct step *step,
                                          enum job_set_action action,
                                          uint64_t number)
{
    struct job_set_request *set = &step->set;
    bool has_number = set->action == JOB_SET_OPEN || set->action == JOB_SET_ADD;
    if (number > JOB_SET_SIZE_MAX ||
        (has_number && (set->action != action || set->number != number))) {
        return STEP_BAD_SET;
    }
    set->action = action;
    set->number = (uint32_t)number;
    return STEP_OK;
}

/* ---- topics */

/* The topic without $delayed/DELAY/. */
static struct bytes destination_of(struct bytes topic)
{
    struct topic_publish parsed;
    return topic_publish_parse(&parsed, topic) == 0 ? parsed.topic : topic;
}

enum step_refusal step_parse_topic(struct step *step, struct bytes *topic)
{
    if (topic->len == 0 || topic->p[0] != '$') {
        return STEP_OK;
    }
    struct bytes rest = *topic;
    if (topic_starts_with(rest, PREFIX)) {
        const uint8_t *end = rest.p + rest.len;
        const uint8_t *key =
            rest.len > strlen(PREFIX) ? rest.p + strlen(PREFIX "/") : end;
        const uint8_t *slash = memchr(key, '/', (size_t)(end - key));
        if (slash == NULL || slash + 1 == end) {
            return STEP_BAD_TOPIC;
        }
        enum step_refusal refusal =
            step_set_key(step, bytes_of(key, (size_t)(slash - key)));
        if (refusal != STEP_OK) {
            return refusal;
        }
        rest = bytes_of(slash + 1, (size_t)(end - slash - 1));
    }
    if (topic_starts_with(destination_of(rest), PREFIX)) {
        return STEP_BAD_TOPIC;
    }
    *topic = rest;
    return STEP_OK;
}

/* ---- properties */

static inline bool is_named(const struct property *p, const char *name)
{
    return p->id == PROPERTY_USER && p->value.len == strlen(name) &&
           memcmp(p->value.p, name, strlen(name)) == 0;
}

static inline bool is_of_set(const struct property *p)
{
    return is_named(p, JOB_SET_PROPERTY) ||
           is_named(p, JOB_SET_INDEX_PROPERTY) ||
           is_named(p, JOB_SET_SIZE_PROPERTY);
}

static enum step_refusal parse_set(struct step *step, const struct property *p)
{
    if (is_named(p, JOB_SET_PROPERTY)) {
        return step_set_job_set(step, p->pair);
    }
    enum job_set_action action =
        is_named(p, JOB_SET_SIZE_PROPERTY) ? JOB_SET_OPEN : JOB_SET_ADD;
    uint64_t number = decimal_parse(p->pair);
    return number != 0 || bytes_equal_str(p->pair, "0")
               ? step_set_job_set_number(step, action, number)
               : STEP_BAD_SET;
}

static bool is_condition(const struct property *p)
{
    return is_named(p, STEP_JOB_PROPERTY) || is_named(p, STEP_GUARD_PROPERTY) ||
           is_named(p, STEP_CANCEL_PROPERTY) ||
           is_named(p, STEP_REQUIRED_PROPERTY) || is_of_set(p);
}

static bool is_bad_expiry(const struct property *p)
{
    return is_named(p, RETAINED_EXPIRY_PROPERTY) &&
           retained_expiry_parse(p->pair) == 0;
}

enum step_refusal step_parse_properties(struct step *step, struct bytes list)
{
    struct reader r = reader_of(list);
    struct property p;
    enum step_refusal refusal = STEP_OK;
    while (refusal == STEP_OK && reader_left(&r) > 0 && property_next(&r, &p)) {
        if (is_named(&p, STEP_KEY_PROPERTY)) {
            refusal = step_set_key(step, p.pair);
        } else if (is_named(&p, STEP_JOB_PROPERTY)) {
            refusal = set_job(step, p.pair, false);
        } else if (is_named(&p, STEP_GUARD_PROPERTY)) {
            refusal = set_job(step, p.pair, true);
        } else if (is_named(&p, STEP_CANCEL_PROPERTY)) {
            refusal = step_set_cancel(step, p.pair);
        } else if (is_named(&p, STEP_REQUIRED_PROPERTY)) {
            step->needs_group = true;
            refusal =
                bytes_equal_str(p.pair, "true") ? STEP_OK : STEP_BAD_REQUIRED;
        } else if (is_named(&p, JOB_RESULT_PROPERTY)) {
            refusal = set_result(step, p.pair);
        } else if (is_bad_expiry(&p)) {
            refusal = STEP_BAD_EXPIRY;
        } else if (is_of_set(&p)) {
            refusal = parse_set(step, &p);
        } else if (p.id == PROPERTY_USER) {
            step->misspelt_key |= typo_matches(p.value, STEP_KEY_PROPERTY);
            step->misspelt_cancel |=
                typo_matches(p.value, STEP_CANCEL_PROPERTY);
        }
    }
    return refusal;
}

/* Apply checks the schedule, which other fields and properties complete. */
static bool is_valid_set(const struct step *step)
{
    return step->job == 0 && step->cancel.len == 0 &&
           (step->set.action == JOB_SET_OPEN) == (step->set.name.len == 0);
}

enum step_refusal step_check(const struct step *step, struct bytes topic,
                             uint8_t qos)
{
    /* The payment would be published, and its time-out would fire too. Either
     * name alone may be an application's own data. */
    if (step->misspelt_cancel && step->cancel.len == 0 &&
        (step->misspelt_key || step->key.len > 0)) {
        return STEP_MISSPELT;
    }
    if (step_is_empty(step)) {
        return STEP_OK;
    }
    if (step->result.len > 0 && step->key.len == 0 && step->job == 0 &&
        step->set.action == JOB_SET_NONE) {
        return STEP_BAD_RESULT;
    }
    if (qos == 0) {
        return STEP_NEEDS_QOS;
    }
    bool has_set = step->set.action != JOB_SET_NONE;
    if (has_set && !is_valid_set(step)) {
        return STEP_BAD_SET;
    }
    if (step->needs_group && !has_set &&
        (step->key.len == 0 || topic_starts_with(topic, "$delayed"))) {
        return STEP_BAD_REQUIRED;
    }
    if (step->cancel.len > 0 && step->key.len == 0) {
        return STEP_NEEDS_KEY;
    }
    return topic_starts_with(topic, "$job") ? STEP_BAD_TOPIC : STEP_OK;
}

bool step_is_requested(struct bytes topic, struct bytes list)
{
    struct step step = {0};
    return step_parse_topic(&step, &topic) != STEP_OK ||
           step_parse_properties(&step, list) != STEP_OK ||
           !step_is_empty(&step);
}

static void put_result(struct buf *out, struct bytes mount, struct bytes result)
{
    struct buf topic = {0};
    buf_add(&topic, mount.p, mount.len);
    buf_add(&topic, result.p, result.len);
    property_put_pair(out, bytes_str(JOB_RESULT_PROPERTY), buf_bytes(&topic));
    buf_close(&topic);
}

void step_put_forwarded(struct buf *out, const struct step *step,
                        struct bytes list, struct bytes mount)
{
    bool key_is_listed = (uintptr_t)step->key.p - (uintptr_t)list.p < list.len;
    if (key_is_listed && step->job == 0 && step->cancel.len == 0 &&
        !step->needs_group && step->result.len == 0 &&
        step->set.action == JOB_SET_NONE) {
        buf_add(out, list.p, list.len);
        return;
    }
    struct reader r = reader_of(list);
    struct property p;
    bool has_key = false;
    while (reader_left(&r) > 0 && property_next(&r, &p)) {
        has_key |= is_named(&p, STEP_KEY_PROPERTY);
        if (!is_condition(&p) && !is_named(&p, JOB_RESULT_PROPERTY)) {
            buf_add(out, p.raw.p, p.raw.len);
        }
    }
    if (step->key.len > 0 && !has_key) {
        property_put_pair(out, bytes_str(STEP_KEY_PROPERTY), step->key);
    }
    if (step->result.len > 0) {
        put_result(out, mount, step->result);
    }
}

struct bytes step_key_of(struct bytes list)
{
    return property_find_pair(list, STEP_KEY_PROPERTY);
}

bool step_put_relayed(struct buf *out, struct bytes list)
{
    struct reader r = reader_of(list);
    struct property p;
    bool has_condition = false;
    while (reader_left(&r) > 0 && property_next(&r, &p)) {
        if (is_named(&p, STEP_GUARD_PROPERTY)) {
            continue; /* a node that ignores it has forwarded it */
        }
        if (is_condition(&p)) {
            has_condition = true;
        } else if (is_named(&p, STEP_KEY_PROPERTY)) {
            property_put_pair(out, bytes_str(STEP_RELAYED_PROPERTY), p.pair);
        } else if (!is_named(&p, JOB_RESULT_PROPERTY) && !is_bad_expiry(&p)) {
            buf_add(out, p.raw.p, p.raw.len);
        }
    }
    return !has_condition;
}

uint64_t step_payload_digest(struct bytes key, struct bytes payload)
{
    return hash_stable(hash_stable(0, key.p, key.len), payload.p, payload.len);
}
