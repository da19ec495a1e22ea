/* Times the jobs that a connection was sent against `ack_timeout_s`.
 *
 * A job's clock starts when it is sent. It restarts when the consumer
 * acknowledges an earlier job or extends this one. Acknowledging a later job
 * restarts nothing, so an abandoned job still times out.
 *
 * A time-out is excused if the job waited behind another: it was sent behind an
 * unexpired job that is still unacknowledged, and no later job was
 * acknowledged.
 *
 * Some client libraries acknowledge strictly in order, so one abandoned job
 * withholds every later acknowledgement until the client reconnects. Such a
 * connection is blocked when a job that was sent after the oldest one had timed
 * out times out too. It is then closed with 0x97, and that time-out is excused.
 * A connection that has ever acknowledged out of order is never blocked, nor is
 * one that holds only copies of a single job.
 *
 * The default time-out (share_acks.h) is always excused, and never blocks.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_PACING_JOB_CLOCK_H
#define BROKER_SESSION_PACING_JOB_CLOCK_H

#include "broker/session/pacing/job_state.h"

/* Appends a job to consumer.sent. */
void job_clock_start(struct held_job *job);
/* Takes an acknowledged job out of consumer.sent or consumer.revoked. */
void job_clock_stop(struct held_job *job, bool revoked);
/* Moves a job from consumer.sent to consumer.revoked. */
void job_clock_revoke(struct held_job *job);
/* The time on the clock of the first job of consumer.sent, which has one. */
uint64_t job_clock_oldest_ms(const struct consumer *c);
/* The longest clock of the jobs without ack_timeout_s that were sent before an
 * acknowledged one. Their handlers may have failed. 0 if there is none. */
uint64_t job_clock_skipped_ms(const struct consumer *c);
/* The first job of consumer.sent, from `from` on, that has timed out; NULL if
 * there is none. Pass NULL to begin, and then the link that followed the last
 * result, after revoking it. */
struct held_job *job_clock_next_overdue(struct consumer *c, struct list *from);

/* Has the default time-out revoked an unacknowledged copy of this job? Linear
 * in consumer.revoked. */
bool job_clock_has_defaulted(const struct consumer *c, uint64_t id);

enum job_time_out {
    JOB_CHARGED,
    JOB_EXCUSED,
};
/* Classifies the time-out of a sent job, and sets consumer.blocked if it shows
 * that the connection is blocked. */
enum job_time_out job_clock_classify(const struct held_job *job);

/* Reads decimal digits; none give 0. False for any other byte, and if the
 * number exceeds 64 bits. */
bool job_clock_parse_id(struct bytes text, uint64_t *id);
/* Handles the payload of a PUBLISH to JOB_EXTEND_TOPIC: a job id in decimal, or
 * nothing for all jobs. Returns 0, 0x10 if the client holds no such job, or
 * 0x99 if the payload is not an id. */
#define JOB_EXTEND_TOPIC "$job/extend"
uint8_t job_clock_extend(struct session *s, struct bytes payload);

#endif
