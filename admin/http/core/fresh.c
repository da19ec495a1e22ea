#include "admin/http/core/fresh.h"

#include "admin/http/core/node_names.h"
#include "base/clock.h"
#include "base/mem.h"
#include "cluster/common/read.h"

#define BRIEF_WAIT_MS  800u
#define MARGIN_MS      750u  /* a node that has forwarded gives up earlier */
#define HANDLER_MIN_MS 3000u /* after a long wait, the deadline moves */

#define START_WAIT_MS  1500u /* of one request */
#define START_ALONE_MS 3000u /* no leader by then: there may be no quorum */
#define START_POLL_MS  20u

struct read_job {
    struct job job;
    struct cluster_read read;
    bool current;
};

static void read_done(struct cluster_read *r, bool current)
{
    struct read_job *j = container_of(r, struct read_job, read);
    j->current = current;
    job_back(&j->job);
}

static void read_run(void *owner, struct job *j)
{
    cluster_read(replica_cluster(owner), &((struct read_job *)j)->read);
}

static void start_read(struct request *q, bool is_brief, job_done_fn *done)
{
    struct read_job *j = mem_zalloc(1, sizeof *j);
    j->read.done = read_done;
    j->read.deadline_ms = is_brief ? clock_boot_ms() + BRIEF_WAIT_MS
                                   : q->deadline_ms - MARGIN_MS;
    job_cluster_on(q->http, q, &j->job, read_run, done);
}

static void waited(struct request *q, struct job *j)
{
    nodes_refresh(q, q->next);
}

static void confirmed(struct request *q, struct job *j)
{
    bool current = ((const struct read_job *)j)->current;
    q->freshness = current ? FRESHNESS_CURRENT : FRESHNESS_STALE;
    if (q->deadline_ms < clock_boot_ms() + HANDLER_MIN_MS) {
        request_hurry(q, HANDLER_MIN_MS);
    }
    waited(q, j);
}

bool fresh_is_required(const struct request *q)
{
    return (q->route->flags & ROUTE_CURRENT) != 0 ||
           (q->method != HTTP_GET && (q->route->flags & ROUTE_ACTION) == 0);
}

void fresh_confirm(struct request *q, void (*then)(struct request *q))
{
    bool required = fresh_is_required(q);
    /* Another node that reads here has confirmed its own data. */
    if (q->freshness != FRESHNESS_UNCHECKED ||
        (q->client == NULL && !required)) {
        nodes_refresh(q, then);
        return;
    }
    bool may_be_404 = q->parameters.count > 0;
    q->next = then;
    start_read(q, !required && !may_be_404, confirmed);
}

void fresh_wait(struct request *q, void (*then)(struct request *q))
{
    q->next = then;
    start_read(q, true, waited);
}

struct start_job {
    struct status_job status;
    uint64_t until_ms;
};

static void start_polled(struct request *q, struct job *j)
{
    const struct start_job *s = (struct start_job *)j;
    struct http *h = q->http;
    uint64_t now_ms = clock_boot_ms();
    h->status = s->status.status;
    bool expects_quorum =
        h->status.leader != 0 ||
        (h->status.last_index > 0 && now_ms - h->started_ms < START_ALONE_MS);
    if (node_is_starting(h) && expects_quorum && now_ms < s->until_ms) {
        job_cluster_poll(j, START_POLL_MS);
    } else {
        q->next(q);
    }
}

void fresh_await_start(struct request *q, void (*then)(struct request *q))
{
    if (!node_is_starting(q->http)) {
        then(q);
        return;
    }
    struct start_job *s = mem_zalloc(1, sizeof *s);
    s->until_ms = clock_boot_ms() + START_WAIT_MS;
    q->next = then;
    job_cluster(q->http, q, &s->status.job, status_run, start_polled);
}

