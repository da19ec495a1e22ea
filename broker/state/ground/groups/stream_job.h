/* A reader's job is a copy of a stream's message, and can outlive it. When
 * a shared reader ends, such a last copy becomes a dead letter.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_STREAM_JOB_H
#define BROKER_STATE_GROUND_GROUPS_STREAM_JOB_H

#include "broker/state/ground/groups/groups.h"

/* The value of STREAM_PROPERTY_TS or STREAM_PROPERTY_SKIPPED; 0: absent. */
uint64_t stream_job_number(const struct group_entry *e, const char *property);
/* False if the reader's stream is known to have this message still. Needs
 * machine level 4. */
bool stream_job_is_last_copy(const struct group_entry *e);

#endif
