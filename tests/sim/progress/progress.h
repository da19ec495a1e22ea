/* Progress runs: while a majority of the voters is healthy, a client that has
 * no part in the trouble must be served. A run combines one workload with one
 * fault, on nodes with simulated hardware. See tests/sim/README.md.
 *
 *   run.c        the phases of a run
 *   node.c       a node as a struct sim_machine
 *   client.c     MQTT clients
 *   scenario.c   names, and which combinations a seed may draw
 *   workloads.c  the load; a new feature adds a row here
 *   faults.c     the faults
 *   oracle.c     properties P1 to P7
 *
 * Times are in simulated microseconds. One thread. */
#ifndef TESTS_SIM_PROGRESS_PROGRESS_H
#define TESTS_SIM_PROGRESS_PROGRESS_H

#include "tests/sim/hardware/hardware.h"
#include "tests/sim/sim_mqtt.h"

struct progress;

/* ---- clients */

struct client_spec {
    const char *name;   /* the client id is NAME-NUMBER */
    uint32_t expiry_s;  /* of its session */
    const char *filter; /* subscribed at QoS 1; NULL: none */
    bool leaves;        /* it disconnects for good once it has subscribed */
    const char *will;   /* topic; such a client never reconnects */
    const char *topic;  /* that it publishes to, at QoS 1 */
    size_t payload_bytes;
    uint32_t window; /* unanswered messages; 0: the broker's Receive Maximum */
};

enum client_state {
    CLIENT_OFFLINE,
    CLIENT_CONNECTING,
    CLIENT_SUBSCRIBING,
    CLIENT_READY,
    CLIENT_GONE,
};

struct client {
    struct client_spec spec;
    char id[32];
    uint64_t node;
    bool bystander; /* it stays on its node, and never repeats a message */
    enum client_state state;
    struct mq_conn *conn;
    uint64_t retry_at;
    uint64_t connect_since; /* it has wanted a CONNACK since; 0: it does not */
    /* Messages: answered <= written <= queued. */
    uint64_t *queued_at;
    size_t queued, queued_cap, written, answered;
    uint64_t accepted, refused, received;
};

/* Adds clients, which connect to `node` in groups. Returns the first one's
 * index in progress.clients. */
size_t clients_add(struct progress *p, const struct client_spec *spec,
                   uint64_t node, size_t count);
/* Every client is ready or gone. */
bool clients_settled(const struct progress *p);
/* Queues messages. Refused and unanswered ones are sent again. */
void client_publish(struct progress *p, struct client *c, size_t count);
/* Closes the connection without DISCONNECT, for good. */
void client_hang_up(struct client *c);
/* Makes a client that is gone connect again. */
void client_return(struct progress *p, struct client *c);
void clients_step(struct progress *p);
/* Reads what this worker has written. */
void clients_read(struct progress *p, const struct mq_worker *w);
void clients_close(struct progress *p);

/* ---- workloads */

/* Any unit. The work is finished when done >= total. */
struct work {
    uint64_t done, total;
};

struct workload {
    const char *name;
    /* Divides the log cache and the rate of a slow disk, so that a lighter load
     * reaches the same thresholds. 0: the real sizes. */
    unsigned scale_down;
    /* These three may be NULL. prepare() adds clients. start() follows when
     * they have settled. step() is called every 100 ms from then on, until the
     * fault has ended. */
    void (*prepare)(struct progress *p);
    void (*start)(struct progress *p);
    void (*step)(struct progress *p);
    /* For P4. `m` is the state of the node that has applied the most. */
    struct work (*measure)(const struct progress *p, const struct machine *m);
};
/* Ends with a row without a name. */
extern const struct workload progress_workloads[];

/* What workloads keep between their calls. */
struct workload_state {
    struct client *publisher, *consumer;
    size_t first_session, sessions; /* offline subscribers */
    size_t first_will, wills;
    uint64_t messages;
    uint64_t prepared_at;
    uint64_t peak_at; /* the work is due; start() may postpone it */
};

/* ---- faults */

enum target {
    TARGET_LEADER,
    TARGET_VOTER,
    TARGET_REPLICA,
    TARGET_MAJORITY,
    TARGET_ALL,
    TARGETS,
};

struct fault {
    const char *name;
    unsigned targets; /* those that it can have, bit per enum target */
    bool harmless;    /* its nodes count as healthy */
    bool brief;       /* it strikes at the workload's peak, for up to 3 s */
    unsigned causes;  /* that an alarm may give, bit per enum cluster_cause */
    /* Both may be NULL. The hardware_spec is restored after the fault. */
    void (*begin)(struct progress *p, struct sim_node *n);
    void (*end)(struct sim_node *n);
};
/* Ends with a row without a name. */
extern const struct fault progress_faults[];

struct scenario {
    const struct workload *workload;
    const struct fault *fault;
    enum target target;
};
/* Reads what sim_progress_scenario() wrote. */
struct scenario scenario_parse(const char *text);

/* ---- the oracle */

struct oracle_node {
    struct client *publisher, *connector; /* the bystanders */
    uint64_t stable_from;
    uint64_t held_incarnation; /* the last one that held the others back */
    uint64_t closed_incarnation, drops, dropped_at;
    /* When each was last true. */
    uint64_t memory_short_at, disk_short_at, lagged_at, refused_at;
    uint64_t paused_since; /* 0: its publishers are not paused */
};

struct oracle {
    bool running;
    struct oracle_node nodes[SIM_NODES_MAX + 1];
    uint64_t sick; /* nodes, bit per id, until they serve again */
    uint64_t stable_from;
    uint64_t healed_at; /* 0: not yet */
    uint64_t elections_before;
    uint64_t transfer_from, transfer_until; /* of the last large messages */
    uint64_t transfer_bytes;                /* their sum */
    uint64_t fault_at;                      /* 0: no fault yet */
    uint64_t early_bytes; /* of a message on its way when the fault began */
    uint64_t work_done, work_moved_at;
    uint64_t longest_wait, most_records, most_memory; /* for --verbose */
    char violations[SIM_PROPERTIES][160];             /* the first of each */
};

/* Adds the bystanders. All nodes must be serving. */
void oracle_start(struct progress *p);
/* Every 10 ms. */
void oracle_step(struct progress *p);
/* Call it after the hardware has changed. */
void oracle_fault_began(struct progress *p);
void oracle_fault_ended(struct progress *p);
void oracle_published(struct progress *p, uint64_t bytes);
void oracle_refused(struct progress *p, const struct client *c, uint8_t reason);
void oracle_applied(struct progress *p, struct sim_node *n,
                    const struct cluster_entry *e, uint64_t records);
void oracle_node_down(struct progress *p, uint64_t node, uint64_t incarnation);
/* The work is finished and all nodes serve, or waiting is pointless. */
bool oracle_is_finished(const struct progress *p);
/* Counts the violated properties, and fails the run if there is one. */
void oracle_finish(struct progress *p);

/* ---- a run */

struct progress {
    struct sim *sim;
    struct scenario scenario;
    struct hardware_spec spec; /* of a healthy node */
    struct hardware hardware[SIM_NODES_MAX + 1];
    uint64_t targets; /* of the fault, bit per id */
    uint64_t home;    /* the node of the workload's clients */
    bool working;     /* the workload has started */
    struct workload_state work;
    struct oracle oracle;
    struct client **clients;
    size_t client_count, client_cap;
    size_t admitted;        /* so many of them have begun to connect */
    struct client **active; /* admitted, and not gone */
    size_t active_count, active_cap;
    struct mq_conn **conns; /* all of the run */
    size_t conn_count, conn_cap;
};

void progress_drive(struct sim *s);
void progress_destroy(void *progress);
/* The node must be alive. */
struct replica *progress_replica(const struct sim_node *n);

#endif
