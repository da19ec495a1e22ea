/* A job that visits all shared groups by name and filter, in slices of time. A
 * group that exists throughout is visited once, and no name is visited twice.
 * It skips what the request's caller may not see.
 * Owner: the admin thread, except where stated. */
#ifndef ADMIN_HTTP_MESSAGES_GROUP_WALK_H
#define ADMIN_HTTP_MESSAGES_GROUP_WALK_H

#include "admin/http/core/job.h"
#include "admin/http/walk/ranking.h"
#include "admin/http/walk/slice.h"
#include "broker/state/ground/groups/groups.h"

struct group_walk;

struct group_walk_steps {
    /* On the cluster thread. Keep a group's id, never its address. May be NULL.
     */
    void (*visit)(struct group_walk *w, struct group *g);
    /* Then likewise for each list of dead letters. May be NULL. */
    void (*visit_letters)(struct group_walk *w, const struct lane *lane);
    job_run_fn *finish; /* there, in the last slice; may be NULL */
    job_done_fn *done;
    void (*drop)(struct job *j); /* may be NULL */
};

/* The first member of the caller's job, which is allocated as zeros. */
struct group_walk {
    struct job job;
    struct machine *machine; /* valid on the cluster thread */
    uint64_t now_ms;         /* cluster time of the latest slice */

    const struct group_walk_steps *steps;
    const struct tenant *scope;
    struct buf name, filter; /* where the next slice begins */
    struct time_slice slice;
    bool slice_over, more, at_letters;
};

/* As job_cluster(). `steps` must outlive the job. */
void group_walk_start(struct http *h, struct request *q, struct group_walk *w,
                      const struct group_walk_steps *steps);

/* In `finish`: calls group_row_put() for the ranked groups that still exist. */
void group_walk_put_rows(const struct group_walk *w, const struct ranking *r,
                         struct buf *out);

/* A score for ranking_add(): declared groups come first, and then the oldest.
 */
static inline uint64_t group_precedence(const struct group *g)
{
    return (g->policy.declared ? UINT64_MAX : UINT64_MAX / 2) - g->row.key;
}

#endif
