/* Sets runs: three queues each work through one job set after another, under
 * the simulator's random faults. See tests/sim/README.md for the invariants.
 *
 *   node.c       a node as a struct sim_machine; it produces and operates
 *   consumers.c  MQTT 5.0 clients that acknowledge, complete, reject and dawdle
 *   oracle.c     the reference machine, and the invariants
 *
 * One thread. */
#ifndef TESTS_SIM_SETS_SETS_H
#define TESTS_SIM_SETS_SETS_H

#include "broker/state/ground/groups/groups.h"
#include "broker/state/stalls/observer.h"
#include "tests/sim/default_node.h"

#define SETS_FOLLOW_UP "done"
#define SETS_CONSUMER  "consumer-%u"
enum {
    SETS_QUEUES = 3,
    SETS_CONSUMERS = 2 * SETS_QUEUES,
    SETS_TOPICS = 24,    /* of each queue */
    SETS_SIZE_MAX = 256, /* of a set */
};

/* A job's payload begins with its number: that of its set, times SETS_SIZE_MAX,
 * plus its index. A follow-up has the numbers of its queue and its set. Set 0
 * stands for the plain jobs that overtake a slow producer. */
struct set_queue {
    /* An operator replaces its group with one of another name, and then
     * deletes the previous one, or moves its jobs. */
    unsigned generation;
    bool moves_jobs;
    uint64_t last_job;      /* that was accepted */
    uint64_t inherits_upto; /* so old a job may be of an earlier group */

    uint32_t opened; /* the number of its latest set, from 1 */
    bool is_open;    /* that set has had no follow-up */
    uint32_t size, added;
    bool is_cancelled, is_purged;
    bool has_strangers;  /* other jobs have been in the queue since it opened */
    bool has_two_groups; /* at some time since then */
    struct group_counts before;   /* when it opened */
    uint64_t delivered_at_cancel; /* the group's count */
    bool is_acknowledged[SETS_SIZE_MAX];
    bool is_overtaken[SETS_TOPICS];  /* by a plain job, since the set opened */
    bool is_outdated[SETS_SIZE_MAX]; /* was added after that */
    uint64_t newest[SETS_TOPICS], started[SETS_TOPICS]; /* jobs */
};

struct set_consumer {
    struct mq_conn *conn; /* NULL: offline */
    uint64_t dialled_at;  /* simulated microseconds */
    bool subscribed;
    uint16_t late_id; /* a packet id that it answers later; 0: none */
    uint64_t late_job;
};

struct sets_run {
    struct machine_events events;
    struct machine *reference;
    uint64_t index, live[MQ_NODES];
    /* These five: of the entry that the reference is applying. */
    struct machine_observer observer;
    struct machine_result *results;
    const struct command *command;
    uint32_t number; /* of that command, from 1 */
    unsigned depth;  /* of the observer's calls */
    struct set_queue queues[SETS_QUEUES];
    struct set_consumer consumers[SETS_CONSUMERS];
    struct mq_conn **conns; /* all of the run */
    size_t conn_count, conn_cap;
};

/* Creates it at the first call. */
struct sets_run *sets_run_of(const struct mq_node *n);
struct sets_name {
    char text[32];
};
enum sets_which { SETS_CURRENT, SETS_PREVIOUS };
struct sets_name sets_group_name(const struct sets_run *run, unsigned queue,
                                 enum sets_which which);
/* The reference's group; NULL if there is none. */
struct group *sets_group(const struct sets_run *run, unsigned queue,
                         enum sets_which which);
/* The number of unfinished jobs in both groups. */
uint64_t sets_jobs_left(const struct sets_run *run, unsigned queue);
unsigned sets_topic_of(uint64_t job);
static inline bool sets_has_expiry(uint32_t set)
{
    return set % 3 == 0;
}

/* Members of struct sim_machine. */
void sets_witness(void *m, const struct cluster_entry *e);
void sets_witness_node(void *m, const struct cluster_entry *e, uint64_t node,
                       uint64_t incarnation, bool up);
void sets_witness_level(void *m, const struct cluster_entry *e);
void sets_verdict(const void *m);

/* Consumers connect to this node, answer, and hang up now and then. */
void set_consumers_step(struct sets_run *run, struct mq_node *n,
                        struct rand *random, bool calm);
void set_consumers_close(struct sets_run *run);

#endif
