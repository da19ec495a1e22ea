/* Finds the job of a group that keeps being lost with its consumers'
 * connections, for the alarm and the API. The record is not replicated, so
 * apply must not read it. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_LOST_JOB_H
#define BROKER_STATE_GROUND_GROUPS_LOST_JOB_H

#include <stdbool.h>
#include <stdint.h>

/* A job is reported once its first and last loss are so far apart. */
#define LOST_JOB_SPAN_MS 60000U
/* It is forgotten after so long without a loss. Kubernetes restarts a crashing
 * container after at most five minutes. */
#define LOST_JOB_MEMORY_MS 600000U

struct group;
struct group_entry;
struct group_member;

struct lost_job {
    uint64_t id;                /* its job-id; 0: there is none */
    uint64_t message_id;        /* its msgid */
    uint64_t first_ms, last_ms; /* of its losses, in cluster time */
    uint64_t first_index;       /* of the log, at the first loss */
    uint32_t losses;
    uint32_t unexplained; /* of those, the ones that no restart accounts for */
    uint16_t deliveries;  /* at the last loss */
    bool is_shelved;      /* it is in a side lane */
};

/* Both need a member that still holds its jobs. The first is for the end of a
 * connection, and ignores an absent member (claims.h). The second is for jobs
 * that are taken back, and ignores all other members. */
void lost_job_note_offline(const struct group_member *m);
void lost_job_note_unclaimed(const struct group_member *m);
/* The entry moves to a side lane, or has returned from one. */
void lost_job_note_shelved(const struct group_entry *e, bool is_shelved);
/* NULL unless an unfinished job has been lost repeatedly for LOST_JOB_SPAN_MS.
 * The result is valid until the next command. Report it only while it is
 * recent. */
const struct lost_job *lost_job_of(const struct group *g);

static inline bool lost_job_is_recent(const struct lost_job *job,
                                      uint64_t now_ms)
{
    return job->id != 0 && now_ms < job->last_ms + LOST_JOB_MEMORY_MS;
}

#endif
