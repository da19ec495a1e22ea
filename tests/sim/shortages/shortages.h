/* Generated shortages of disk space: every kind of writer works on small disks,
 * which another program fills and frees. See tests/sim/README.md.
 *
 *   run.c     the scenario, its phases and the properties
 *   actors.c  the MQTT clients, and what they have been promised
 *
 * Times are in simulated microseconds. One thread. */
#ifndef TESTS_SIM_SHORTAGES_SHORTAGES_H
#define TESTS_SIM_SHORTAGES_SHORTAGES_H

#include "tests/sim/hardware/hardware.h"
#include "tests/sim/sim_mqtt.h"

#define SHORTAGE_FIRST_JOB 1U /* the number with which its payload starts */
#define SHORTAGE_JOBS      4096U
#define SHORTAGE_ORDERS    24U
#define SHORTAGE_DUE_S     30U
#define SHORTAGE_CONNS     256U
#define SHORTAGE_KEPT      "kept/" /* topics that are retained */
#define SHORTAGE_QUEUE     "$queue/jobs"

enum actor_role {
    ACTOR_PRODUCER,
    ACTOR_SHOP,
    ACTOR_WORKER,
    ACTOR_READER,  /* of results, payments and time-outs */
    ACTOR_DEVICE,  /* a persistent session that leaves for good */
    ACTOR_VISITOR, /* leaves a $share group behind */
    ACTOR_LAGGARD, /* of a $share group; it answers only after the shortage */
    ACTOR_ROLES
};

struct actor {
    struct mq_conn *conn; /* NULL: not connected */
    uint64_t node, retry_at;
    unsigned connections;
    bool is_wanted, is_ready;
    unsigned unanswered;
};

struct shortage_job {
    bool is_acknowledged, is_done, has_failed, is_in_sink;
    uint16_t packet_id; /* of the delivery whose result is not accepted yet */
    uint64_t id;
    uint64_t repeat_at; /* of its refused result; 0: none */
};

struct shortage_order {
    uint64_t due_at; /* 0: its time-out has not been acknowledged */
    uint64_t pay_at; /* of the next try; 0: its customer does not pay */
    bool is_paid, is_closed, is_repeated;
};

struct shortages {
    struct sim *sim;
    struct hardware hardware[SIM_NODES_MAX + 1];
    /* The scenario. */
    uint64_t targets; /* nodes whose disks another program fills */
    size_t job_bytes;
    unsigned bad_jobs;   /* the worker rejects so many of the oldest */
    size_t result_bytes; /* 0: jobs have no results */
    bool keeps_results, has_sink;
    bool is_over;
    uint64_t names_bytes; /* the largest capacity for ended names so far */
    /* The clients. */
    struct actor actors[ACTOR_ROLES];
    struct mq_conn conns[SHORTAGE_CONNS];
    size_t conn_count;
    bool produces;
    unsigned sent, refused_results;
    uint64_t accepted, refused, deliveries;
    struct shortage_job jobs[SHORTAGE_JOBS];
    struct shortage_order orders[SHORTAGE_ORDERS];
};

/* Lets every client read and act. */
void actors_step(struct shortages *run);
void actors_schedule_orders(struct shortages *run);
/* A message that must be stored; it counts as accepted or refused. */
void actors_probe(struct shortages *run);
/* The laggard catches up, and the shop repeats its requests for paid orders. */
void actors_end_shortage(struct shortages *run);
void actors_leave(struct shortages *run);

#endif
