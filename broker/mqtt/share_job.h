/* What a member's worker thread learns about a job of a durable group. Data
 * only. The worker answers with the reports of
 * broker/state/ground/command_report.h. */
#ifndef BROKER_MQTT_SHARE_JOB_H
#define BROKER_MQTT_SHARE_JOB_H

#include "base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

/* The state machine assumes these until a connection reports others. */
#define SHARE_JOB_WINDOW    2U
#define SHARE_JOB_ALLOWANCE 3U

/* In a burst, a member with a full window keeps its turn until it holds so many
 * jobs, or has held one for so long. Otherwise the member that acknowledges
 * first would get most of the burst. */
#define SHARE_BURST_JOBS 100U
#define SHARE_BURST_MS   200U
/* A smaller window shows a consumer that takes time over each job. */
#define SHARE_BURST_WINDOW 20U

/* One assignment of a job to a member, and the group's policy at that time. */
struct share_job {
    /* Id of the membership, never reused. 0: the delivery is an ordinary
     * message, or an assignment that the state machine times itself (QoS 0, or
     * made below feature level 3). The other fields are 0 then. */
    uint64_t member;
    uint64_t id; /* of the group's entry; it survives redelivery */
    /* From 1. It rises with each delivery to this membership, across epochs and
     * connections, and may skip values. */
    uint64_t number;
    uint32_t epoch;         /* from 1; each applied RETURN raises it */
    uint32_t ack_timeout_s; /* 0: none */
    /* While jobs wait for the group's rate: the time between two, at least 1.
     * Otherwise 0. */
    uint32_t interval_ms;
    uint16_t prefetch; /* 0: the window adapts */
    uint16_t attempt;  /* as in the property job-attempt */
    uint8_t priority;
    bool default_ack_timeout; /* see share_acks.h; ack_timeout_s is then 0 */
    /* An MQTT 5.0 connection has let it reach that time-out, and may still hold
     * it. That connection must refuse it. */
    bool overdue;
    bool redeliver_qos2;
    bool single_attempt; /* the group has max_deliveries=1 */
    bool ordered;        /* a rejection needs a RETURN directly before it */
    bool gated;          /* the group has a rate or max_inflight */
    bool fragile; /* once it is sent, a lost connection makes a dead letter */
    /* An earlier connection of the session may have sent it. It is not a
     * reservation: send it in the order of arrival, and time it. RETURN and
     * CLOSED do not give it back. */
    bool resent;
};

/* What a member's SUBSCRIBE has asked for; see job_request.h. */
struct job_options {
    uint64_t claim;       /* a digest of its user and its job-token; 0: none */
    uint16_t concurrency; /* 0: not stated */
    bool properties;
    bool max_deliveries; /* only with `properties` */
};
static inline bool job_options_are_set(struct job_options options)
{
    return options.concurrency != 0 || options.properties || options.claim != 0;
}

/* Logged by number. */
enum job_action {
    JOB_RETRY,       /* after the policy's back-off */
    JOB_RETRY_AFTER, /* after delay_ms */
    JOB_FAIL,
    JOB_RELEASE, /* it was not started */
};
/* A consumer's report that it could not do a job; see job_request.h. */
struct job_failure {
    enum job_action action;
    uint32_t delay_ms;
    struct bytes error;
};

#endif
