#include "admin/http/messages/group_purge.h"

#include "admin/http/core/context.h"
#include "admin/http/core/job.h"
#include "base/saturating.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/groups.h"

/* Jobs in memory that one command drops. */
#define ROUND 1000U

uint64_t group_purge_mark(const struct group *g)
{
    uint64_t in_memory = group_head_count(g);
    if (in_memory == 0 || in_memory < group_depth(g) || g->policy.latest_only) {
        return 0;
    }
    const struct group_entry *e = ordered_last(&g->waiting);
    uint64_t id = e != NULL ? e->row.key : 0;
    for (struct ordered_pos pos = ordered_first();
         (e = ordered_at(&g->deferred, pos)) != NULL;
         pos = ordered_next(&g->deferred, pos)) {
        id = max_u64(id, e->row.key);
    }
    /* The last id of that log entry: a cluster of one may number the objects of
     * an entry differently when it reads its log again. */
    return id | UINT16_MAX;
}

bool group_purge_has_bounds(const struct request *q)
{
    return q->http->status.level >= BOUNDED_DRAIN_LEVEL;
}

struct purge {
    uint64_t found, left;
    uint64_t limit, last_id; /* as in struct command_drain */
};

static void begin_round(struct request *q);

static void end_round(struct request *q, struct job *j)
{
    const struct submit *s = (const struct submit *)j;
    struct purge *p = q->state;
    if (s->status != 0) {
        request_unconfirmed(q);
        return;
    }
    if (s->reason == COMMAND_DRAIN_ON_DISK) {
        request_error(q, 409, "CONFLICT",
                      "%llu jobs were purged; %llu jobs wait, and those on "
                      "disk can only be purged all at once; to purge the "
                      "whole queue, omit max_messages, or run avocetctl "
                      "queues purge",
                      (unsigned long long)q->deleted,
                      (unsigned long long)s->id);
        return;
    }
    if (!s->ignored) { /* the id is how many still wait */
        q->deleted = saturating_sub(p->found, s->id);
    }
    p->left = s->ignored || s->reason == COMMAND_DRAIN_DONE
                  ? 0
                  : min_u64(saturating_sub(p->left, ROUND), s->id);
    p->limit = min_u64(p->limit, p->left);
    begin_round(q);
}

static void begin_round(struct request *q)
{
    const struct purge *p = q->state;
    if (p->left == 0) {
        request_no_content(q);
        return;
    }
    struct command c = {.type = COMMAND_DRAIN,
                        .drain = {.group = request_parameter(q, 0),
                                  .max = (uint32_t)min_u64(p->left, ROUND),
                                  .limit = p->limit,
                                  .last_id = p->last_id}};
    job_submit(q, &c, 0, end_round);
}

void group_purge_begin(struct request *q, uint64_t waiting)
{
    struct purge *p = request_state(q, sizeof *p, NULL);
    p->found = waiting;
    p->left = waiting;
    if (query_has(&q->query, "max_messages")) { /* validated */
        (void)text_number(query_get(&q->query, "max_messages"), &p->limit);
        p->left = min_u64(waiting, p->limit);
    }
    const struct bytes until = query_get(&q->query, "until");
    if (until.p != NULL && (!text_hex(until, &p->last_id) || p->last_id == 0)) {
        request_error(q, 400, "BAD_REQUEST",
                      "invalid until \"%s\"; use the purge_mark of the queue",
                      BYTES_TEXT(until));
    } else if ((p->limit != 0 || p->last_id != 0) &&
               !group_purge_has_bounds(q)) {
        request_error(q, 409, "CONFLICT",
                      "until all nodes are upgraded, a purge cannot keep any "
                      "jobs; to purge the whole queue, omit max_messages and "
                      "until, or run avocetctl queues purge");
    } else {
        q->deletes = true;
        begin_round(q);
    }
}
