/* A deterministic world for nodes of a cluster: fake clocks, disks and links,
 * all drawn from one seed. What runs on a node's core is plugged in through
 * struct sim_machine; the simulator checks what must hold for any of them.
 * One thread; a run is a pure function of its options. */
#ifndef SIM_SIM_H
#define SIM_SIM_H

#include "base/rand.h"
#include "cluster/core/core.h"

struct sim;
struct sim_node;

/* What runs on a node. `m` is one node's object of one life: made by create()
 * or load(), gone with a crash or when a snapshot replaces it. */
struct sim_machine {
    const char *name;
    size_t entry_bytes_max; /* of a proposal */
    size_t mesh_bytes_max;  /* of a link; 0: so little that links are full */
    /* Workers sometimes leave items in their inbox or wake up late, and then
     * read their sockets first. */
    bool has_late_workers;
    /* An empty state. `node` is for the sim_node_*() calls below. */
    void *(*create)(struct sim_node *node);
    /* A state from what save() wrote. */
    void *(*load)(struct sim_node *node, struct bytes saved);
    void (*destroy)(void *m);

    /* Whom the core tells, with `m` as ctx. NULL: who called cluster_open(). */
    const struct cluster_events *events;
    /* Sees what is applied right before the node does: a command, that a
     * node came up or went down, or a new feature level. All may be NULL. */
    void (*witness)(void *m, const struct cluster_entry *e);
    void (*witness_node)(void *m, const struct cluster_entry *at, uint64_t node,
                         uint64_t incarnation, bool up);
    void (*witness_level)(void *m, const struct cluster_entry *at);
    /* Sees a command right after the node has applied it. May be NULL. */
    void (*applied)(void *m, const struct cluster_entry *e);
    /* A snapshot takes the place of the state, and cluster_installed() is
     * called. NULL: destroy() and load(). */
    void (*install)(void *m, struct bytes saved);

    /* Over the replicated state only: equal on all nodes at equal index. */
    uint64_t (*hash)(const void *m);
    /* hash() is taken at indexes that are multiples of this. */
    uint64_t hash_every;
    void (*save)(const void *m, struct buf *out);
    /* A thread other than the cluster thread was woken. May be NULL. */
    void (*run)(void *m, unsigned thread);
    /* Clients act; called now and then while the node runs. `calm`: the faults
     * are over, the state should come to rest. */
    void (*step)(void *m, struct rand *random, bool calm);
    /* Nothing is left to do: clients are served. NULL: always. With it, step()
     * goes on in the calm, until all members rest. */
    bool (*rests)(const void *m);
    /* After all nodes agree: one node's state is checked against what its
     * clients were promised. */
    void (*verdict)(const void *m);
    /* Frees what sim_node_shared() holds at the end of a run. */
    void (*forget)(void *shared);
    /* Conducts the whole run, from sim_begin() on. NULL: random faults, then
     * a calm period and verdict(). */
    void (*drive)(struct sim *s);
};

extern const struct sim_machine sim_append;
extern const struct sim_machine sim_mistakes;
extern const struct sim_machine sim_elections;
extern const struct sim_machine sim_mqtt;
extern const struct sim_machine sim_progress;
extern const struct sim_machine sim_jobs;
extern const struct sim_machine sim_streams;
extern const struct sim_machine sim_sets;
extern const struct sim_machine sim_clocks;
extern const struct sim_machine sim_order;
extern const struct sim_machine sim_shortages;

void sim_mistakes_drive(struct sim *s);
void sim_elections_drive(struct sim *s);

enum { SIM_SCENARIO_SIZE = 64, SIM_PROPERTIES = 7 };
/* Draws a scenario of sim_progress that has the words of `wish` (may be NULL)
 * into `out` (SIM_SCENARIO_SIZE). False if there is none. */
bool sim_progress_scenario(const char *wish, uint64_t seed, char *out);

/* ---- what a machine may do on its node, from any of its calls */
/* As core_propose(); the cookie is the machine's (> 0). */
int sim_node_propose(struct sim_node *n, struct bytes payload, uint64_t cookie);
/* As core_barrier(). */
void sim_node_barrier(struct sim_node *n, uint64_t index, uint64_t cookie);
/* Starts a checked core_read(), unless one is pending. */
void sim_node_read(struct sim_node *n);
uint64_t sim_node_id(const struct sim_node *n);
/* It is in another cluster, or on another branch of the history. */
bool sim_node_is_outsider(const struct sim_node *n);
uint64_t sim_node_applied(const struct sim_node *n);
/* What the run remembers for the machine over all lives of all nodes. */
void **sim_node_shared(struct sim_node *n);
/* Ends the run as failed. */
void sim_fail(const char *fmt, ...) __attribute__((format(printf, 1, 2)));

/* ---- runs */
struct sim_options {
    uint64_t seed;
    unsigned nodes;   /* 3, 5, or 7: three voters and four replicas */
    unsigned seconds; /* of faults, simulated */
    bool disks;       /* disks hang and fail, too */
    bool damage;      /* with `disks`: records are torn and corrupt, too */
    bool flaps;       /* without `disks`: links flap, too */
    bool verbose;
    const char *scenario; /* from sim_progress_scenario() */
    const struct sim_machine *machine;
};

/* True when nothing was violated; else a sentence is in error (256). */
bool sim_run(const struct sim_options *opt, char *error);
/* Of the last run: what happened, and when. */
extern uint64_t sim_digest;

/* Sums over all runs, for the closing lines. */
struct sim_totals {
    uint64_t events, commits, elections, crashes, installs, changes, transfers,
        downs, barriers, lost, acked, resets, truncations, hangs, failures,
        losses;             /* of disks */
    uint64_t reads;         /* that were confirmed */
    uint64_t mistakes;      /* wrong or damaged disks */
    uint64_t torn, corrupt; /* records */
    uint64_t replayed;      /* entries read from disk for a peer */
    /* MQTT messages; `past`: answered, and not in the log. */
    uint64_t answered, past, delivered;
    uint64_t foreign; /* connections refused for another user's session */
    uint64_t revoked; /* repeating messages of deleted users */
    uint64_t presence_events, presence_lost; /* checked; with node_down */
    /* Of sim_jobs. */
    uint64_t jobs, returns, time_outs, dead_letters;
    uint64_t steps, late_steps, duplicates;
    uint64_t stream_deliveries, stream_skips; /* of sim_streams */
    uint64_t stream_evictions;
    uint64_t scenes; /* of sim_order */
    uint64_t sets, sets_of_two_groups; /* follow-ups in sim_sets */
    uint64_t refused_payments, refused_results; /* of sim_shortages */
    uint64_t violations[SIM_PROPERTIES]; /* runs, by progress property */
};
extern struct sim_totals sim_totals;

#endif
