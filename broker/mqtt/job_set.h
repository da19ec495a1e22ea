/* A job set is a named time-out with counters. Its message is the follow-up
 * job, and its due time is the deadline. Each request is a step (step.h):
 *
 *   job-set-size            on a named delayed message: opens the set
 *   job-set, job-set-index  adds the job with this index, counted from 0
 *   job-set alone           publishes nothing; the PUBACK has the counts
 *
 * Pure. */
#ifndef BROKER_MQTT_JOB_SET_H
#define BROKER_MQTT_JOB_SET_H

#include "base/bytes.h"

#define JOB_SET_SIZE_MAX 1000000U

#define JOB_SET_PROPERTY       "job-set"
#define JOB_SET_INDEX_PROPERTY "job-set-index"
#define JOB_SET_SIZE_PROPERTY  "job-set-size"

/* Stored by number. */
enum job_set_action {
    JOB_SET_NONE,
    JOB_SET_OPEN,
    JOB_SET_ADD,
    JOB_SET_READ,
    JOB_SET_ACTIONS
};

struct job_set_request {
    enum job_set_action action;
    uint32_t number;   /* the size, or the index */
    struct bytes name; /* empty with JOB_SET_OPEN */
};

enum job_set_state {
    JOB_SET_RUNNING,
    JOB_SET_FINISHED,
    JOB_SET_CANCELLED,
    JOB_SET_DEADLINE, /* only in a follow-up */
};

/* size = done + failed + cancelled + unfinished */
struct job_set_counts {
    enum job_set_state state;
    uint32_t size, added, done, failed, cancelled, unfinished;
};

const char *job_set_state_name(enum job_set_state state);
/* Appends the user properties set-state, set-size and so on. No request has
 * such a name, so a follow-up can be published again. */
void job_set_put_counts(struct buf *out, const struct job_set_counts *counts);

#endif
