#include "admin/http/core/routes_barrier.h"

#include "admin/http/core/job.h"
#include "base/clock.h"
#include "base/mem.h"

#define POLL_MS          2u
#define BRIEF_MS         500u
#define ANSWER_MARGIN_MS 1000u /* before the request's deadline */

struct barrier {
    struct job job;
    struct replica_ticket ticket;
    uint64_t until_ms; /* boot time */
    bool reached;
    void (*then)(struct request *q);
};

static void barrier_run(void *owner, struct job *j)
{
    struct barrier *b = (struct barrier *)j;
    if (b->ticket.cookie == 0) {
        b->ticket = replica_routes_barrier(owner);
    }
    b->reached = replica_routes_reached(owner, b->ticket);
}

static void barrier_done(struct request *q, struct job *j)
{
    const struct barrier *b = (const struct barrier *)j;
    if (b->reached || clock_boot_ms() >= b->until_ms) {
        b->then(q);
    } else {
        job_cluster_poll(j, POLL_MS);
    }
}

static void wait_until(struct request *q, uint64_t until_ms,
                       void (*then)(struct request *q))
{
    struct barrier *b = mem_zalloc(1, sizeof *b);
    b->until_ms = until_ms;
    b->then = then;
    job_cluster(q->http, q, &b->job, barrier_run, barrier_done);
}

void routes_barrier_wait(struct request *q, void (*then)(struct request *q))
{
    turn_pass(q);
    wait_until(q, UINT64_MAX, then);
}

void routes_barrier_wait_briefly(struct request *q,
                                 void (*then)(struct request *q))
{
    uint64_t until_ms = clock_boot_ms() + BRIEF_MS;
    turn_pass(q);
    if (until_ms + ANSWER_MARGIN_MS < q->deadline_ms) {
        wait_until(q, until_ms, then);
    } else {
        then(q);
    }
}
