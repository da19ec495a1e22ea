/* Work of a request on another thread: a function that runs there and comes
 * back, a command through the log, a question to another node.
 *
 * A job begins with struct job, is made with mem_zalloc and freed when it came
 * back (unless `done` sent it out again); `drop` frees what it owns beyond its
 * own memory. */
#ifndef ADMIN_HTTP_JOB_H
#define ADMIN_HTTP_JOB_H

#include "admin/http/core/request.h"
#include "broker/replica/replica.h"
#include "broker/state/ground/command.h"

struct job;
/* There: `owner` is the struct replica or the struct worker. Of the request,
 * which lives on until the job is back, it may read the query and the path's
 * parameters: they do not change. */
typedef void job_run_fn(void *owner, struct job *j);
/* Here. `q` is NULL for a job without request; not called when the request was
 * answered meanwhile. */
typedef void job_done_fn(struct request *q, struct job *j);

struct job {
    struct exchange_call call; /* first */
    struct http *http;
    struct request *request; /* NULL: none */
    job_run_fn *run;
    job_done_fn *done;
    job_done_fn *polled; /* `done`, during the pause of job_cluster_poll() */
    void (*drop)(struct job *j); /* may be NULL */
    bool out;                    /* under way */
    bool bounded;                /* comes back soon whatever happens */
    bool kept;                   /* see job_keep() */
    bool hashing;                /* on the thread that hashes */
    bool rationed;               /* counts in http->visits */
    struct list link;            /* in http->waiting_visits or held_submits */
};

/* The routes of viewers and administrators may walk the state. Only a few of
 * their jobs visit the cluster thread at a time, and the others wait here. */
void job_cluster(struct http *h, struct request *q, struct job *j,
                 job_run_fn *run, job_done_fn *done);
void job_worker(struct http *h, struct request *q, unsigned worker,
                struct job *j, job_run_fn *run, job_done_fn *done);
/* The same, but that the job is back only when job_back() was called for it,
 * once, on any thread. */
void job_cluster_on(struct http *h, struct request *q, struct job *j,
                    job_run_fn *run, job_done_fn *done);
void job_back(struct job *j);
/* On the thread that hashes passwords. From `done` too: the same job goes on
 * there. */
void job_hasher(struct http *h, struct request *q, struct job *j,
                job_run_fn *run, job_done_fn *done);
/* From `done`: runs the same again, on the cluster thread or that worker. */
void job_cluster_again(struct job *j);
void job_worker_again(struct job *j, unsigned worker);

/* From `done`: calls `done` again in so many milliseconds. */
void job_pause(struct job *j, unsigned ms, job_done_fn *done);
/* From `done`: job_cluster_again() in so many milliseconds. */
void job_cluster_poll(struct job *j, unsigned ms);
/* From `done`: it counts as under way until the caller hands it to
 * job_returned(), which then calls this `done`. */
void job_local(struct job *j, job_done_fn *done);
/* A new job that stays on this thread. After job_back(), its `done` is called
 * in a later iteration of the event loop. */
void job_here(struct http *h, struct request *q, struct job *j,
              job_done_fn *done);
/* From `done`: the job is over, but is freed only by job_release(). */
void job_keep(struct job *j);
void job_release(struct job *j);

/* ---- a command through the log */
struct submit {
    struct job job;
    struct buf command;
    struct agent *agent;
    int status; /* 0, or ERR_UNKNOWN: nobody knows whether it was applied */
    uint8_t reason;
    uint8_t refusal; /* enum step_refusal */
    uint8_t timeout_state; /* enum timeout_state */
    bool routed; /* receivers have the message, whatever `reason` says */
    bool ignored, duplicate;
    char *cause;    /* names the tenant and bound of a refusal; may be NULL */
    struct buf login; /* a publisher that is no administrator; else empty */
    uint64_t id;
    uint64_t ticket;
    size_t number; /* the maker's, to tell several apart */
    struct job *read; /* see job_submit_and_read() */
    struct replica *replica;
};
#define SUBMIT_BYTES_MAX (32u << 20)
/* What waits for a quorum is bounded: false when `n` more of together `bytes`
 * would be too much. */
bool job_may_submit(const struct http *h, size_t n, size_t bytes);
/* Explains to a caller why a submitted command has no result. Static. */
const char *job_undecided_cause(const struct http *h);
/* The same for a message, with the risk of a retry. A new reference. */
json_t *job_undecided_publish_reason(const struct http *h);
/* `done` gets the struct submit as its job. A node without a lease holds the
 * command, and drops it at the request's deadline. */
void job_submit(struct request *q, const struct command *c, size_t number,
                job_done_fn *done);

/* The same, but if the command is applied, read->run is called in the same
 * visit to the cluster thread. `done` may then call read->done. Takes `read`,
 * which may be NULL. */
void job_submit_and_read(struct request *q, const struct command *c,
                         struct job *read, job_done_fn *done);

/* The same without a request, so never held. Not while the server stops. */
void job_submit_unattached(struct http *h, const struct command *c,
                           job_done_fn *done);

/* ---- a question to another node: its API answers */
struct ask {
    struct job job;
    uint64_t node;
    unsigned timeout_ms;
    struct buf question;
    struct buf text;
    bool ok;      /* an answer came */
    int status;   /* HTTP's */
    json_t *body; /* may be NULL */
    json_t *warnings; /* an array of strings, or NULL */
    job_done_fn *then;
};
#define ASK_TIMEOUT_MS 2000u
struct ask_what {
    uint64_t node;
    enum http_method method;
    struct bytes path;   /* below /api/v5, encoded, query included */
    json_t *body;        /* may be NULL; taken */
    unsigned timeout_ms; /* 0: ASK_TIMEOUT_MS */
};
void job_ask(struct http *h, struct request *q, const struct ask_what *what,
             job_done_fn *done);

/* ---- the server's side */
/* What stands for this server on the cluster thread: outlives it as long as
 * commands are under way. */
struct agent;
struct agent *agent_create(struct http *h);
/* Registers the agent as the answerer of other nodes' questions. */
void agent_open(struct http *h);
/* After this job came back nothing more comes from the cluster thread; the
 * agent is gone. */
void agent_close(struct http *h, job_done_fn *done);

/* A question of another node, as it arrives in the inbox (HTTP_QUESTION). */
struct question {
    struct inbox_item item;
    uint64_t node, request;
    struct buf body;
};
enum { HTTP_QUESTION = 1000, HTTP_TLS, HTTP_CONFIG, HTTP_PASSWORD, HTTP_STOP };
void question_free(struct question *question);
/* Answers it; takes the body. `warnings` may be NULL. */
void job_answer_peer(struct http *h, uint64_t node, uint64_t request,
                     int status, json_t *body, json_t *warnings);

/* An EXCHANGE_CALL came back. */
void job_returned(struct inbox_item *item);

#endif
