/* The syntax of what a consumer asks of its group:
 *
 *   CONNECT            job-requests
 *   SUBSCRIBE          job-properties, job-max-deliveries, job-concurrency,
 *                      job-token
 *   $job/retry/JOB-ID  job-attempt, and job-delay-ms or job-started=false; the
 *                      payload is the error
 *   $job/fail/JOB-ID   job-attempt; the payload is the error
 *
 * Property lists must have been validated. Pure. */
#ifndef BROKER_MQTT_JOB_REQUEST_H
#define BROKER_MQTT_JOB_REQUEST_H

#include "broker/mqtt/share_job.h"
#include "broker/mqtt/step.h"

#define JOB_ERROR_MAX    512U  /* bytes */
#define JOB_TRACE_MAX    2048U /* bytes of an error with several lines */
#define JOB_DELAY_MAX_MS 86400000U

struct job_request {
    uint64_t id;
    uint16_t attempt;           /* 0: not given */
    struct job_failure failure; /* without the error */
};

#define JOB_ATTEMPT_PROPERTY "job-attempt"

/* An older node takes these requests for ordinary messages. So a CONNECT may
 * have this user property, and  CONNACK returns it. */
#define JOB_REQUESTS_PROPERTY "job-requests"
/* A node that is known to have no quorum adds this one, with "false". */
#define JOB_QUORUM_PROPERTY "job-quorum"
/* A listener adds its mount point, with which the topics in a job's properties
 * begin. */
#define JOB_MOUNT_PROPERTY "job-mount-point"
bool job_requests_are_wanted(struct bytes properties);

/* Is it $job/retry or $job/fail, or below one of them? */
bool job_request_is_topic(struct bytes topic);
/* For such a topic. */
enum step_refusal job_request_parse(struct job_request *out, struct bytes topic,
                                    struct bytes properties);
/* Turns any payload into one line of printable UTF-8, and returns a view into
 * `out`. A run of white space becomes a space, and an unsafe byte a '?'. */
struct bytes job_error_clean(uint8_t out[static JOB_ERROR_MAX],
                             struct bytes payload);
/* The same, but a payload with several lines keeps them and their indentation.
 * A long one loses its middle, because a stack trace may end with its cause. */
struct bytes job_trace_clean(uint8_t out[static JOB_TRACE_MAX],
                             struct bytes payload);
/* A view of the text before JOB_FRAMES_MARK, or of all of it. */
#define JOB_FRAMES_MARK "\n--- stack trace ---\n"
struct bytes job_error_without_frames(struct bytes error);
/* job_error_clean() of that view. */
struct bytes job_error_line(uint8_t out[static JOB_ERROR_MAX],
                            struct bytes error);
/* Has it several lines? Only job_error_line() of it suits a user property. */
bool job_error_is_trace(struct bytes error);

/* Reads the properties of a SUBSCRIBE. Returns NULL, or a reason string. */
const char *job_options_parse(struct job_options *out, struct bytes properties);
/* The same for job-token. `out` is a view, and empty without that property. */
const char *job_token_parse(struct bytes *out, struct bytes properties);
/* For commands and rows. Only for options that are set. */
void job_options_encode(struct buf *out, struct job_options options);
/* Bad input fails the reader. */
struct job_options job_options_decode(struct reader *r);

#endif
