/* Moves a connection's jobs into the log when their group becomes durable.
 * Reservations return to the group. A sent job stays in its list and in the
 * window, and gets the id under which the state machine has assigned it to this
 * consumer. Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_FLOW_JOB_STORE_H
#define BROKER_SESSION_FLOW_JOB_STORE_H

#include "broker/session/pacing/job_state.h"

/* Stores as many jobs of a transient list as the log takes now. Does nothing
 * while the group is in memory. */
void job_store_list(struct job_list *l);
/* Proposes a sent job of a transient list, unless that was done before. False
 * if the group is in memory. */
bool job_store_sent(struct held_job *job);
/* The client has rejected a sent job that has no id. If the group is durable,
 * the job is stored, and the rejection is reported once it has its id. */
void job_store_rejected(struct held_job *job);
/* The result of BATCH_SENT. `id` is 0 if the group has ended. */
void job_store_committed(struct session *s, uint32_t slot, uint64_t id);

#endif
