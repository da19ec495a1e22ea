/* What time does to a connection's jobs: time-outs, the silence rule of
 * job_window.h, and stalls.
 *
 * A list stalls when a reservation has waited for JOB_STALL_MS. A durable
 * group's state machine is told, and may recall the reservations. A transient
 * group's newest reservations are passed to other members.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_FLOW_JOB_TICK_H
#define BROKER_SESSION_FLOW_JOB_TICK_H

#include "broker/session/pacing/job_state.h"

#define JOB_STALL_MS 500U
/* Reservations of a transient group that are passed on per JOB_STALL_MS. */
#define JOB_PASS_MAX 32U
/* A place is kept for this long, in addition to the commits that a job needs.
 */
#define JOB_KEEP_MS 50U

/* Call once session_host.jobs_due_ms has come. */
void job_tick(struct session_host *h);
/* Updates the stall of a durable group's list, and reports its pace. */
void job_tick_review(struct job_list *l);
/* The same after an acknowledgement for this list. An acknowledgement that
 * leaves the window open ends the stalls of the other lists too. */
void job_tick_progress(struct job_list *l);
/* The window has a place, and it is the turn of a list without reservations.
 * Returns whether the place stays free for it.
 *
 * A stalled member is assigned nothing, so its group may have jobs that wait
 * elsewhere. The stall ends here, and the place is kept until such a job can
 * have arrived. If another group took the place, the job would come to a busy
 * consumer again, and could move from one to the next for ever. */
bool job_tick_keep_place(struct job_list *l);

#endif
