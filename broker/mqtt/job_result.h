/* The user properties of results.
 *
 *   job-result-topic  of a job: where its result, or else its failure, is kept
 *   job-failure       of that failure: why the job has ended
 *   retained-expiry   of a retained message: seconds for which it stays
 * retained
 *
 * Each `list` is a validated property list, into which the views point. Pure.
 */
#ifndef BROKER_MQTT_JOB_RESULT_H
#define BROKER_MQTT_JOB_RESULT_H

#include "base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

#define JOB_RESULT_PROPERTY      "job-result-topic"
#define JOB_FAILURE_PROPERTY     "job-failure"
#define RETAINED_EXPIRY_PROPERTY "retained-expiry"

/* In bytes, without a mount point. */
#define JOB_RESULT_TOPIC_MAX 1024U
/* How long the broker keeps an answer of its own. */
#define JOB_ANSWER_KEEP_S 3600U

/* Has it no wildcard, and no leading $? It does not check the length. */
bool job_result_topic_valid(struct bytes topic);
/* Empty unless the list names a valid one. */
struct bytes job_result_topic_of(struct bytes list);

/* Appends the properties and the JSON payload of a failure. */
void job_failure_put(struct buf *list, struct buf *payload, struct bytes reason,
                     struct bytes error);
/* Empty unless the list is that of a failure. */
struct bytes job_failure_of(struct bytes list);

/* Returns 0 unless the text is a number from 1 to UINT32_MAX - 1. */
uint32_t retained_expiry_parse(struct bytes text);

#endif
