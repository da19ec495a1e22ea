/* The counters of job sets (broker/mqtt/job_set.h), one row for each.
 *
 * Jobs end in too many places to count each end. So a set counts where its jobs
 * are, and how many were acknowledged or cancelled. The rest have failed. A new
 * way to end a job therefore cannot leave a set waiting.
 *
 * Needs JOB_SETS_LEVEL. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_JOB_SETS_H
#define BROKER_STATE_GROUND_JOB_SETS_H

#include "broker/mqtt/job_set.h"
#include "broker/state/ground/groups/groups.h"

struct job_set {
    struct row row; /* key: the id of its time-out */
    uint32_t size, added, done, cancelled;
    uint32_t on_disk; /* records in lanes */
    /* A repeat is compared with the added jobs, from index 0 on. */
    uint64_t digest;        /* of the added jobs, in their order */
    uint64_t repeat_digest; /* the same of the repeated ones */
    uint32_t repeated;      /* their number */
    bool repeat_differs;    /* as of the last repeat that has caught up */
    bool is_too_old;        /* latest_only has forgotten newer jobs */
    bool is_cancelled;
    bool is_due;    /* its time-out has been brought forward */
    bool has_fired; /* it only stays to drop its cancelled jobs */

    /* Derived from the rows. */
    struct ordered waiting; /* entries in a head, by id */
    uint32_t running;       /* entries that a member holds */
    uint32_t newer;         /* jobs in latest.h */
};

struct job_sets {
    struct rows *rows;
    struct u64map by_id;
    /* These three are by id. */
    struct ordered filling; /* may still get jobs, and are not too old */
    struct ordered reviews; /* may have to become due, or be removed */
    struct ordered sweeps;  /* cancelled, with waiting entries */
};

void job_sets_init(struct job_sets *sets, struct rows *rs);
void job_sets_close(struct job_sets *sets);

void job_sets_add(struct job_sets *sets, uint64_t id, uint32_t size);
/* NULL if there is none. */
struct job_set *job_sets_get(const struct job_sets *sets, uint64_t id);
/* Its remaining jobs become ordinary ones. */
void job_sets_remove(struct job_sets *sets, struct job_set *set);

/* For an index below `added`. `job` is a hash of what identifies the job. False
 * if this is the last added index, and the repeat has had other jobs. */
bool job_sets_note_repeat(struct job_sets *sets, struct job_set *set,
                          uint32_t index, uint64_t job);

/* These do nothing if there is no such set. */
void job_sets_note_added(struct job_sets *sets, uint64_t id, uint64_t job);
void job_sets_note_entry(struct job_sets *sets, struct group_entry *e,
                         enum group_place from, enum group_place to);
void job_sets_note_record(struct job_sets *sets, uint64_t id, bool is_added);
void job_sets_note_newer(struct job_sets *sets, uint64_t id, bool is_added);
void job_sets_note_done(struct job_sets *sets, uint64_t id);
void job_sets_note_cancelled(struct job_sets *sets, uint64_t id);

/* Sets `on_disk` of all sets to 0. */
void job_sets_forget_records(struct job_sets *sets);
void job_sets_make_too_old(struct job_sets *sets, struct job_set *set);
void job_sets_cancel(struct job_sets *sets, struct job_set *set);

/* The number of its jobs that a queue still has. */
uint32_t job_set_live(const struct job_set *set);
/* Are its counts final? After a cancellation, that is when no job runs. */
bool job_set_is_over(const struct job_set *set);
struct job_set_counts job_set_counts(const struct job_set *set);

/* Before the groups' entries. Returns 0 or ERR_CORRUPT. */
int job_sets_load(struct job_sets *sets, uint64_t id, struct bytes value);
void job_sets_rows(const struct job_sets *sets, rows_visit_fn *fn, void *ctx);

#endif
