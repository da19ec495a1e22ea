#include "admin/http/messages/group_walk.h"

#include "admin/http/core/context.h"
#include "admin/http/dispatch/visible.h"
#include "admin/http/messages/group_row.h"
#include "broker/state/ground/groups/by_name.h"
#include "broker/state/ground/store/lanes_named.h"

static void pause_at(struct group_walk *w, struct bytes name,
                     struct bytes filter)
{
    buf_clear(&w->name);
    buf_add(&w->name, name.p, name.len);
    buf_clear(&w->filter);
    buf_add(&w->filter, filter.p, filter.len);
    w->more = true;
}

static bool visit(void *ctx, struct group *g)
{
    struct group_walk *w = ctx;
    if (w->slice_over) {
        pause_at(w, g->name, g->filter);
        return false;
    }
    if (scope_group_access(w->scope, w->machine, g) != GROUP_HIDDEN) {
        w->steps->visit(w, g);
    }
    w->slice_over = time_slice_is_over(w->slice);
    return true;
}

static void walk_letters(struct group_walk *w)
{
    const struct lanes *lanes = machine_lanes(w->machine);
    struct ordered_pos pos = w->at_letters
                                 ? lanes_named_seek(lanes, buf_bytes(&w->name))
                                 : ordered_first();
    const struct lane *lane = NULL;
    w->at_letters = true;
    while ((lane = lanes_named_next(lanes, &pos)) != NULL) {
        if (w->slice_over) {
            pause_at(w, buf_bytes(&lane->name), (struct bytes){0});
            return;
        }
        if (scope_named_access(w->scope, w->machine, buf_bytes(&lane->name)) !=
            GROUP_HIDDEN) {
            w->steps->visit_letters(w, lane);
        }
        w->slice_over = time_slice_is_over(w->slice);
    }
}

static void slice_run(void *owner, struct job *j)
{
    struct group_walk *w = (struct group_walk *)j;
    w->machine = replica_machine(owner);
    w->now_ms = replica_now_ms(owner);
    w->slice = time_slice_begin();
    w->slice_over = false;
    w->more = false;
    if (!w->at_letters && w->steps->visit != NULL) {
        groups_list_from(machine_groups(w->machine), buf_bytes(&w->name),
                         buf_bytes(&w->filter), visit, w);
    }
    if (!w->more && w->steps->visit_letters != NULL) {
        walk_letters(w);
    }
    if (!w->more && w->steps->finish != NULL) {
        w->steps->finish(owner, j);
    }
    w->machine = NULL;
}

static void slice_done(struct request *q, struct job *j)
{
    const struct group_walk *w = (const struct group_walk *)j;
    if (w->more) {
        job_cluster_again(j);
    } else {
        w->steps->done(q, j);
    }
}

static void walk_drop(struct job *j)
{
    struct group_walk *w = (struct group_walk *)j;
    buf_close(&w->name);
    buf_close(&w->filter);
    if (w->steps->drop != NULL) {
        w->steps->drop(j);
    }
}

void group_walk_start(struct http *h, struct request *q, struct group_walk *w,
                      const struct group_walk_steps *steps)
{
    w->steps = steps;
    w->scope = q != NULL ? q->scope : NULL;
    w->job.drop = walk_drop;
    job_cluster(h, q, &w->job, slice_run, slice_done);
}

void group_walk_put_rows(const struct group_walk *w, const struct ranking *r,
                         struct buf *out)
{
    for (size_t i = 0; i < r->count; i++) {
        const struct group *g =
            groups_get(machine_groups(w->machine), r->v[i].id);
        if (g != NULL) {
            group_row_put(out, g);
        }
    }
}
