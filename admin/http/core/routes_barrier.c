#include "admin/http/core/routes_barrier.h"

#include "admin/http/core/job.h"
#include "base/mem.h"

#define POLL_MS 2u

struct barrier {
    struct job job;
    uint64_t ticket;
    bool reached;
    void (*then)(struct request *q);
};

static void barrier_run(void *owner, struct job *j)
{
    struct barrier *b = (struct barrier *)j;
    if (b->ticket == 0) {
        b->ticket = replica_routes_barrier(owner);
    }
    b->reached = replica_routes_reached(owner, b->ticket);
}

static void barrier_done(struct request *q, struct job *j)
{
    const struct barrier *b = (const struct barrier *)j;
    if (b->reached) {
        b->then(q);
    } else {
        job_cluster_poll(j, POLL_MS);
    }
}

void routes_barrier_wait(struct request *q, void (*then)(struct request *q))
{
    struct barrier *b = mem_zalloc(1, sizeof *b);
    b->then = then;
    job_cluster(q->http, q, &b->job, barrier_run, barrier_done);
}
