/* Failures that a consumer reports with $job/retry or $job/fail. They need
 * feature level 4. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_FAILURES_H
#define BROKER_STATE_GROUND_GROUPS_FAILURES_H

#include "broker/state/ground/groups/groups.h"

/* Takes back an assigned entry, and stores the error with it. As with the
 * reports of jobs.h, the caller resumes the member afterwards. */
void groups_fail(struct groups *gs, struct group_entry *e,
                 const struct job_failure *failure);

/* The error that was reported last. It may be empty. */
static inline struct bytes groups_last_error(const struct group_entry *e)
{
    return bytes_str(e->error != NULL ? e->error : "");
}

/* Replaces it with a copy of `error`. The caller touches the row. */
void groups_set_error(struct groups *gs, struct group_entry *e,
                      struct bytes error);
/* Of all entries in memory; the same on every replica. */
uint64_t groups_error_bytes(const struct groups *gs);

struct group_attempts {
    uint16_t count;
    struct bytes last_error;
};
/* Of a job on disk, from the result of groups_history_encode(), into which the
 * error points. All zero if that is empty or malformed. */
struct group_attempts groups_history_attempts(const struct groups *gs,
                                              struct bytes history);

#endif
