/* Reads that see what was done before on any node: a follower asks the leader
 * how far the log is committed and waits until it has applied that far. When
 * the leader does not answer in time, or it takes too long, the answer is what
 * this node knows. */
#include "admin/http/core/fresh.h"

#include "admin/http/core/node_names.h"
#include "base/clock.h"
#include "base/mem.h"

#define LEADER_TIMEOUT_MS 500u
#define WAIT_MS           300u /* for the log, at most */
#define POLL_MS           2

#define START_WAIT_MS  1500u /* of one request */
#define START_ALONE_MS 3000u /* no leader by then: there may be no quorum */
#define START_POLL_MS  20u

struct applied_job {
    struct job job;
    uint64_t wanted, applied;
    uint64_t until_ms;
};

static void applied_run(void *owner, struct job *j)
{
    struct applied_job *a = (struct applied_job *)j;
    struct cluster *cluster = replica_cluster(owner);
    a->applied = cluster_applied(cluster);
    if (a->applied < a->wanted) {
        cluster_want_prompt(cluster);
    }
}

static void polled(struct request *q, struct job *j);

static void waited(struct request *q, struct job *j)
{
    j->done = polled;
    job_cluster_again(j);
}

static void polled(struct request *q, struct job *j)
{
    const struct applied_job *a = (struct applied_job *)j;
    if (a->applied >= a->wanted || clock_boot_ms() >= a->until_ms) {
        q->next(q);
        return;
    }
    job_pause(j, POLL_MS, waited);
}

static void told(struct request *q, struct job *j)
{
    struct ask *ask = (struct ask *)j;
    if (!ask->ok || ask->status != 200) {
        q->next(q);
        return;
    }
    struct applied_job *a = mem_zalloc(1, sizeof *a);
    a->wanted = (uint64_t)json_integer_value(
        json_object_get(ask->body, "commit_index"));
    a->until_ms = clock_boot_ms() + WAIT_MS;
    job_cluster(q->http, q, &a->job, applied_run, polled);
}

void fresh_wait(struct request *q, void (*then)(struct request *q))
{
    struct http *h = q->http;
    q->next = then;
    /* Another node that asks has waited itself. */
    if (h->status.leader == 0 || h->status.leader == http_self(h) ||
        q->client == NULL) {
        then(q);
        return;
    }
    struct ask_what what = {.node = h->status.leader,
                            .method = HTTP_GET,
                            .path = bytes_str("/internal/commit"),
                            .timeout_ms = LEADER_TIMEOUT_MS};
    job_ask(h, q, &what, told);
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

struct commit_job {
    struct job job;
    struct cluster_status status;
};

static void commit_run(void *owner, struct job *j)
{
    cluster_status(replica_cluster(owner), &((struct commit_job *)j)->status);
}

static void commit_done(struct request *q, struct job *j)
{
    const struct cluster_status *s = &((struct commit_job *)j)->status;
    json_t *o = json_object();
    json_object_set_new(o, "commit_index", json_uint(s->commit_index));
    request_reply(q, s->role == CLUSTER_LEADER ? 200 : 409, o);
}

void api_commit_internal(struct request *q)
{
    struct commit_job *j = mem_zalloc(1, sizeof *j);
    job_cluster(q->http, q, &j->job, commit_run, commit_done);
}
