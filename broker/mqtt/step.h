/* An atomic step: a PUBLISH with a deduplication key or with conditions, which
 * take effect together with the message or not at all.
 *
 *   dedup-id, or $dedup/KEY/TOPIC  a repeat of this key has no effect
 *   job-ack                        completes the job with this job-id
 *   if-job-unfinished              that job must be unfinished, and stays so
 *   delayed-cancel                 cancels the delayed message of this name
 *   job-required                   a durable group must store the message
 *   job-result-topic               removes the value that this topic has kept
 *   job-set, job-set-size          see job_set.h
 *
 * This file has the syntax and the reasons for a refusal. Pure. */
#ifndef BROKER_MQTT_STEP_H
#define BROKER_MQTT_STEP_H

#include "base/bytes.h"
#include "broker/mqtt/job_set.h"

#include <stdbool.h>
#include <stdint.h>

#define STEP_KEY_MAX 128U /* bytes */

#define STEP_KEY_PROPERTY      "dedup-id"
#define STEP_JOB_PROPERTY      "job-ack"
#define STEP_GUARD_PROPERTY    "if-job-unfinished"
#define STEP_CANCEL_PROPERTY   "delayed-cancel"
#define STEP_REQUIRED_PROPERTY "job-required"
#define STEP_RELAYED_PROPERTY  "origin-dedup-id"
/* Of an acknowledgement, with the value "true". */
#define STEP_DUPLICATE_PROPERTY "duplicate"

enum step_refusal {
    STEP_OK,
    /* The request is malformed. */
    STEP_BAD_KEY,
    STEP_BAD_JOB,
    STEP_BAD_NAME,
    STEP_BAD_TOPIC,
    STEP_CONFLICT,
    STEP_MISSPELT,
    STEP_NEEDS_KEY,
    STEP_NEEDS_QOS,
    STEP_IN_WILL,
    STEP_SCHEDULE_OVER,
    STEP_BAD_REQUIRED,
    STEP_TOO_LARGE, /* also for a message that is not a step */
    /* It may succeed later. The recorded logs fix the numbers, and three are
     * no longer used. */
    STEP_KEYS_FULL = STEP_TOO_LARGE + 4,
    STEP_JOB_ON_DISK,
    STEP_FROZEN,      /* also for a message that is not a step */
    STEP_TENANT_FULL, /* likewise */
    /* A condition does not hold. */
    STEP_JOB_FINISHED,
    STEP_JOB_NOT_DELIVERED,
    STEP_NOT_PENDING,
    STEP_READDRESSED,
    STEP_NO_GROUP,
    /* A request for a time-out could close a paid order; it may be no step. */
    STEP_NAME_SETTLED,
    STEP_NAME_OF_RIVAL,
    STEP_NAME_FORGOTTEN,
    STEP_EMPTY_TIMEOUT,
    /* Only for the requests of job_request.h. */
    STEP_BAD_JOB_TOPIC,
    STEP_BAD_ATTEMPT,
    STEP_BAD_DELAY,
    STEP_JOB_NOT_HELD,
    STEP_JOB_AMBIGUOUS,
    STEP_JOB_QOS2,
    /* Of results; see job_result.h. */
    STEP_BAD_RESULT,
    STEP_BAD_EXPIRY,
    STEP_RESULT_UNAVAILABLE,
    STEP_RETAINED_FULL,
    STEP_ATTEMPT_OVER,
    /* Only for the requests of job_set.h. */
    STEP_BAD_SET,
    STEP_SET_LEVEL,
    STEP_SET_NOT_OPEN,
    STEP_SET_INDEX,
    STEP_SET_OTHER_JOBS,
    STEP_SET_TOO_OLD,
    STEP_SET_AMBIGUOUS,
    STEP_SET_NAME_IN_USE, /* it may be no step */
    STEP_NO_MEMORY, /* for any message whose payload the node has skipped */
    STEP_REFUSALS
};
/* The MQTT reason code and the reason string. Not for STEP_OK. */
uint8_t step_refusal_code(enum step_refusal refusal);
const char *step_refusal_text(enum step_refusal refusal);
static inline bool step_refusal_is_timeout_guard(enum step_refusal refusal)
{
    return refusal >= STEP_NAME_SETTLED && refusal <= STEP_EMPTY_TIMEOUT;
}

/* Zero-initialised, it asks for nothing. The views point into the input. */
struct step {
    struct bytes key;
    struct bytes cancel;
    struct bytes result; /* a topic, without the mount point */
    uint64_t job;
    bool keeps_job; /* `job` is from if-job-unfinished */
    bool needs_group;
    struct job_set_request set;
    bool misspelt_key, misspelt_cancel; /* such as dedup_id, delayedCancel */
};
static inline bool step_is_empty(const struct step *step)
{
    return step->key.len == 0 && step->cancel.len == 0 && step->job == 0 &&
           !step->needs_group && step->result.len == 0 &&
           step->set.action == JOB_SET_NONE;
}

/* These six add to `step`. A value that differs from an earlier one is
 * STEP_CONFLICT. */
enum step_refusal step_set_key(struct step *step, struct bytes key);
enum step_refusal step_set_cancel(struct step *step, struct bytes name);
enum step_refusal step_set_job_set(struct step *step, struct bytes name);
/* `action` is JOB_SET_OPEN for a size, and JOB_SET_ADD for an index. */
enum step_refusal step_set_job_set_number(struct step *step,
                                          enum job_set_action action,
                                          uint64_t number);
/* Removes $dedup/KEY/ from a valid topic name, if it starts with that. */
enum step_refusal step_parse_topic(struct step *step, struct bytes *topic);
/* `list` is a validated property list. */
enum step_refusal step_parse_properties(struct step *step, struct bytes list);
/* Call last, with the topic that step_parse_topic() has left. */
enum step_refusal step_check(const struct step *step, struct bytes topic,
                             uint8_t qos);
/* Does a message with this topic and these properties ask for any of this,
 * even in a malformed way? */
bool step_is_requested(struct bytes topic, struct bytes list);

/* Appends the properties for subscribers: `list` without the conditions, and
 * with the key and the result topic, to which it prefixes `mount`. */
void step_put_forwarded(struct buf *out, const struct step *step,
                        struct bytes list, struct bytes mount);
/* The key in such a list; empty if there is none. */
struct bytes step_key_of(struct bytes list);
/* Appends the properties for a bridge or a plugin that publishes a message
 * again. A key is scoped by its first publisher's user, so it is renamed to
 * STEP_RELAYED_PROPERTY. Conditions cannot be relayed, and are left out. False
 * if there was one other than if-job-unfinished. A result topic is left out
 * too, because no permission for it is checked. */
bool step_put_relayed(struct buf *out, struct bytes list);

/* Part of a stored settlement, so it must never change. */
uint64_t step_payload_digest(struct bytes key, struct bytes payload);

#endif
