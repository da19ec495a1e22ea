/* What the worker reports to the state machine about a connection's deliveries
 * (broker/state/ground/command_report.h), and when.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_FLOW_JOB_REPORT_H
#define BROKER_SESSION_FLOW_JOB_REPORT_H

#include "broker/session/pacing/job_state.h"
#include "broker/state/ground/command.h"

/* A longer commit time does not raise an allowance further. Reservations would
 * wait long enough to look stalled. */
#define JOB_COMMIT_MAX_MS 250U
/* The allowance while the node is short of memory, unless prefetch is more. */
#define JOB_TIGHT_ALLOWANCE 20U
/* The state machine hands a persistent session at least this many messages. */
#define SESSION_ALLOWANCE_MIN 256U
/* A connection reports at most one extension in this time. */
#define JOB_EXTENDED_INTERVAL_MS 1000U

/* Reports the membership's pace if its stall has begun or ended, or a number
 * has changed by a quarter. Does nothing for a transient group. */
void job_report_pace(struct job_list *l);
/* The same for a list that has become idle, and so has no rate. */
void job_report_idle(struct job_list *l);
/* The same for the ordinary messages of a persistent session. */
void job_report_session_pace(struct session *s);
/* Gives the membership's reservations back, at most once per epoch. */
void job_report_return(struct job_list *l);
void job_report_timed_out(const struct held_job *job, bool excused);
void job_report_failed(const struct held_job *job,
                       const struct job_failure *failure);
/* The client has extended a job. Only a leaving member needs the report. */
void job_report_extended(struct consumer *c);

/* The session has refused a job of a durable group. */
void job_report_refused(struct session *s);
/* Reports RIGHTS for those sessions, if the access rules have changed. */
void job_report_rights(struct session_host *h);

/* Fills in what CLOSED says about jobs. `closed->sent` points into `sent`. */
void job_report_closed(const struct session *s, struct command_closed *closed,
                       struct buf *sent);

#endif
