/* Jobs runs: whole nodes serve one durable group to consumers that take time
 * over their jobs. See tests/sim/README.md for the invariants J1 to J13.
 *
 *   run.c       draws a scenario, publishes the jobs and causes the trouble
 *   node.c      a node as a struct sim_machine, and the reference machine
 *   consumer.c  MQTT 5.0 clients that acknowledge as real libraries do
 *   oracle.c    the invariants
 *   waiting.c   those about waiting jobs, and about the members' shares
 *   history.c   the invariant of the history
 *   shop.c      time-outs and payments, with their invariant
 *
 * Times are in simulated microseconds. One thread. */
#ifndef TESTS_SIM_JOBS_JOBS_H
#define TESTS_SIM_JOBS_JOBS_H

#include "tests/sim/default_node.h"
#include "tests/sim/jobs/full.h"
#include "tests/sim/jobs/shop.h"

#define JOBS_GROUP   "$share/g/j/#"
#define JOBS_SETTING "shared_group/g/j/#"
#define JOBS_TOPIC   "j/%u"
#define JOBS_ANSWER  "answers/%u"
#define JOBS_CLIENT  "worker-%zu"
#define JOBS_ERROR   "the database is down"
#define JOBS_MS      UINT64_C(1000)
#define JOBS_SECOND  (1000 * JOBS_MS)
enum {
    JOBS_MAX = 400,
    JOBS_CONSUMERS_MAX = 5,
    JOBS_REPORTS_MAX = 16,
    JOBS_TIME_MAX_MS = 2000, /* of a timed job; of waiting for a batch */
    JOBS_TIMEOUT_S = 4,
    JOBS_RETRY_S = 6,
    JOBS_SIZE_MAX = 4096, /* of a payload */
};

enum trouble {
    TROUBLE_NONE,
    TROUBLE_HUNG,         /* the first consumer finishes nothing */
    TROUBLE_SLOW,         /* it needs 3 s more for each job */
    TROUBLE_UNSUBSCRIBES, /* consumers stop gracefully, and come back */
    TROUBLE_PAUSES,
    TROUBLE_FAILING,   /* the jobs of most keys are rejected */
    TROUBLE_POISON,    /* one job crashes each consumer that starts it */
    TROUBLE_ABANDONED, /* one job is never acknowledged */
    TROUBLE_HANG_UPS,  /* of consumers */
    TROUBLE_NODES,     /* they crash and restart */
    TROUBLE_UPGRADE,   /* from the previous level, node by node */
    TROUBLE_MIXED,     /* unsubscribes, pauses, hang-ups and nodes */
    TROUBLES,
};

struct jobs_scenario {
    enum trouble trouble;
    uint8_t qos;
    bool ordered, fair;
    bool skewed; /* half of the jobs have one key */
    bool mixed_sizes;
    bool equal;   /* the consumers are alike, and take turns to work */
    bool crowded; /* fast consumers share a node, so their reports interleave */
    uint32_t key_count;
    uint32_t head_max;  /* queue_head_max; 0: the default */
    uint32_t old_level; /* of TROUBLE_UPGRADE */
    uint32_t max_inflight, max_inflight_per_key, rate_messages;
    bool repeats_reports;
    bool steps; /* jobs have keys and are repeated; results have job-ack */
    uint32_t ack_timeout_s, max_deliveries, prefetch, grace_s;
    const char *strategy;
    uint32_t longest_ms; /* of a job */
    uint32_t job_count;
    uint32_t bad_job; /* the poison or abandoned one; 0: none */
    bool endless;     /* the poison job has no limit, and is repaired last */
};

/* A job's payload is its number, from 1. */
struct job {
    uint32_t key; /* the number of the first job with its topic */
    uint32_t topic;
    uint64_t rank;          /* its position in the log; 0: not there */
    uint64_t id;            /* of its message */
    uint64_t session;       /* the first that was sent it */
    uint64_t unsent_since;  /* it could have gone to a consumer; 0: no */
    uint64_t overdue_since; /* it and an idle consumer have waited for 1 s */
    uint64_t seen_at;       /* last time that it was in the reference */
    uint32_t written;       /* PUBLISH packets */
    uint32_t holders;       /* live connections that owe its acknowledgement */
    uint32_t letters;
    uint32_t results;
    uint32_t acknowledged_by; /* a bit for each consumer; steps count too */
    bool acknowledged;
    bool given_up; /* a consumer has sent $job/fail */
    bool vanished; /* it left the group before any acknowledgement */
};

/* ---- consumers */

enum consumer_kind {
    CONSUMER_SERIAL,
    CONSUMER_POOLED,   /* acknowledges each job when it is done */
    CONSUMER_IN_ORDER, /* a pool that acknowledges in order of arrival */
    CONSUMER_BATCHING, /* acknowledges many at once */
    CONSUMER_EARLY,    /* acknowledges before its serial handler runs */
    CONSUMER_KINDS,
};

struct task {
    uint32_t job;
    uint16_t packet_id;
    uint64_t job_id;
    uint16_t step_id; /* the packet id of its result; 0: not sent */
    bool stepped;     /* the result was accepted, or the job was finished */
    bool late;        /* it takes longer than the time-out */
    bool acknowledged;
    bool done;
    uint64_t arrived_at;
    uint64_t ends_at; /* 0: not started */
};

enum consumer_state {
    CONSUMER_OFFLINE,
    CONSUMER_CONNECTING,
    CONSUMER_SUBSCRIBED,
    CONSUMER_UNSUBSCRIBING,
    CONSUMER_UNSUBSCRIBED,
};

struct job_consumer {
    enum consumer_kind kind;
    bool persistent;
    uint16_t receive_max;
    uint16_t last_step_id;
    uint32_t received; /* jobs */
    enum consumer_state state;
    struct mq_conn *conn;
    uint64_t session;    /* any number that identifies it */
    uint64_t returns_at; /* it connects or subscribes again */
    uint64_t idle_since; /* 0: it is not subscribed, or it holds a job */
    struct task *tasks;  /* in order of arrival */
    size_t task_count, task_cap;
};

struct jobs;

/* Every 10 ms. */
void consumers_step(struct jobs *j);
/* Reads all that the nodes have written, also to closed connections. */
void consumers_read(struct jobs *j);
/* It loses its connection and its tasks, and comes back shortly. */
void consumer_hang_up(struct jobs *j, struct job_consumer *c);
/* It finishes what it has, and subscribes again after a while. */
void consumer_unsubscribe(struct jobs *j, struct job_consumer *c);
void consumers_close(struct jobs *j);

/* ---- the oracle */

void jobs_oracle_written(struct jobs *j, uint64_t session,
                         const struct mq_packet *publish);
/* A live connection has received the job, before it becomes a task. */
void jobs_oracle_received(struct jobs *j, const struct job_consumer *c,
                          uint32_t job);
void jobs_oracle_command(struct jobs *j, uint64_t node, const struct command *c,
                         const struct machine_result *result);
/* The job with this payload. */
uint32_t jobs_number_of(struct bytes payload);
/* Every 100 ms. */
void jobs_oracle_step(struct jobs *j);
/* The reference's group; NULL before it is declared. */
struct group *jobs_group(const struct jobs *j);
void jobs_oracle_finish(struct jobs *j);
void jobs_oracle_shares(const struct jobs *j);
/* After that. */
void jobs_oracle_history(const struct jobs *j);

/* ---- a run */

struct open_conn {
    struct mq_conn *conn;
    uint64_t session;
};

struct jobs {
    struct sim *sim;
    struct jobs_scenario scenario;
    struct job jobs[JOBS_MAX + 1];
    struct full_disk full;
    uint64_t move_accepted; /* jobs of move.h */
    struct shop shop;       /* in runs with steps */
    uint32_t published;
    uint64_t ranks;
    uint32_t newest_sent[JOBS_MAX + 1]; /* a job for each key; 0: none */
    struct job_consumer consumers[JOBS_CONSUMERS_MAX];
    size_t consumer_count;
    struct mq_conn **conns; /* all of the run */
    size_t conn_count, conn_cap;
    struct open_conn *open; /* those that a node may still write to */
    size_t open_count, open_cap;

    /* A machine that applies the log once, and is never reloaded. */
    struct machine *reference;
    uint64_t reference_index, reference_live[MQ_NODES];
    uint64_t reference_ms; /* the stamp of its last entry */
    /* The latest reports in the log, to be proposed again. */
    struct logged_report {
        uint64_t node;
        struct command_report report;
    } reports[JOBS_REPORTS_MAX];
    size_t report_count;

    bool repaired;        /* the poison job of an endless run succeeds */
    bool healed;          /* the trouble has ended */
    uint64_t stable_from; /* the nodes have recovered from the last crash */
    uint64_t keys_known_until; /* jobs are repeated only before this */
    uint64_t paused_at;        /* 0: the operator has not paused the group */
};

/* Do some jobs take longer than the time-out, so that two steps race? */
static inline bool jobs_run_late(const struct jobs_scenario *s)
{
    return s->steps && s->ack_timeout_s != 0 &&
           (s->trouble == TROUBLE_HANG_UPS || s->trouble == TROUBLE_MIXED);
}

/* Do the jobs name a result topic? */
static inline bool jobs_have_answers(const struct jobs_scenario *s)
{
    return s->steps && s->trouble != TROUBLE_UPGRADE;
}

/* Proposes a command on this node. False if the node is not serving. */
bool jobs_submit(struct jobs *j, uint64_t node, const struct command *c);
void jobs_submit_anywhere(struct jobs *j, const struct command *c);
/* Proposes the setting unless the log has it. True if it has. */
bool jobs_ensure_setting(struct jobs *j, const char *name, const char *value);
void jobs_drive(struct sim *s);
void jobs_destroy(void *jobs);

#endif
