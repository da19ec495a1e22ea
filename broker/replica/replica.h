/* The replica: what runs on the cluster thread. It ties the cluster (log) to
 * the machine (state), and both to the workers: takes their batches, proposes
 * them, applies what is committed, and sends effects back.
 *
 * Owner: the cluster thread, except where said otherwise. */
#ifndef BROKER_REPLICA_H
#define BROKER_REPLICA_H

#include "broker/route/exchange.h"
#include "broker/state/machine/machine.h"
#include "cluster/cluster.h"

struct access;
struct admission;
struct replica;
struct ticket_keys;

struct config_group; /* config.h */

struct replica_options {
    struct cluster_options cluster; /* state, position, events: set here */
    const char *data_dir;
    const char *node_name; /* for presence events; may be NULL */
    unsigned workers;
    /* What the whole cluster agrees on, 0: no limit. The first leader's file
     * says it; one that says something else is warned about. */
    uint64_t retained_max, retained_bytes_max, delayed_max, shared_queue_max;
    uint64_t clients_max;
    /* Bounds of backlogs, agreed on in the same way; 0: automatic. */
    uint64_t queue_memory_max, queue_disk_max, backlog_bytes_max;
    uint64_t queue_head_max, dedup_max, dedup_window_s, ended_max, tenant_share;
    bool no_delayed_history;
    uint8_t durable_queues; /* enum config_switch */
    const struct config_group *groups; /* policies, likewise */
    size_t group_count;
    /* Who may publish late; a reference is taken. NULL: everybody. */
    struct access *access;
    /* Is told of addresses that are banned; NULL: nobody is. */
    struct admission *admission;
    /* TLS ticket keys to share with the other nodes; NULL: none. */
    struct ticket_keys *ticket_keys;
    /* Hears, on the cluster thread, of options that the cluster sets
     * (CONFIG_SETTING); an empty value: not any more, an empty option: none is
     * set. May be NULL. */
    void (*on_config)(void *ctx, struct bytes option, struct bytes value);
    /* Called once, on that thread and with that context, when the node has
     * first caught up and has a lease. May be NULL. */
    void (*on_caught_up)(void *ctx);
    void *on_config_ctx;
};

/* Opens the state environment and the log, loads the machine. */
int replica_open(struct replica **out, const struct replica_options *opt,
                 char *error);
/* Before replica_start: the inboxes of the workers. */
void replica_connect(struct replica *r, struct inbox *const *workers,
                     unsigned n);
struct inbox *replica_inbox(struct replica *r);
void replica_start(struct replica *r);
/* Removes the file of expected_clients.h. The thread that started the replica
 * calls it once the node has caught up; an earlier crash must keep the file. */
void replica_discard_expected_clients(const struct replica *r);
/* Any thread; after the workers have stopped: hands leadership over, commits
 * what is pending (bounded), writes a last checkpoint, ends the thread. */
void replica_stop(struct replica *r, bool graceful);
void replica_destroy(struct replica *r);

/* ---- any thread */
const _Atomic uint64_t *replica_lease(const struct replica *r);
const _Atomic int64_t *replica_time_offset(const struct replica *r);
const _Atomic uint64_t *replica_retained(const struct replica *r);

/* ---- cluster thread: for exchange_call functions (owner is the replica) */
struct machine *replica_machine(struct replica *r);
struct cluster *replica_cluster(struct replica *r);
/* As prefetch_name(), and false while a snapshot is being loaded. */
struct timeout_name;
bool replica_can_read_name(struct replica *r, const struct timeout_name *name,
                           uint64_t *ticket);
/* cluster_status(), with the publishers' pause included in waited_ms. */
void replica_status(const struct replica *r, struct cluster_status *out);
uint64_t replica_now_ms(const struct replica *r); /* cluster time */
uint64_t
replica_date_ms(const struct replica *r); /* see base/time/calendar.h */
/* Another one decides from now on; a reference is taken. */
void replica_set_access(struct replica *r, struct access *access);
struct access *replica_access(const struct replica *r); /* may be NULL */

/* True while this node is the leader and may propose from its state. */
bool replica_leads(const struct replica *r);
/* Calls `fn` once in each event-loop iteration, and on the leader at least once
 * a second. One handler; set it before replica_start(). */
void replica_on_turn(struct replica *r, void (*fn)(void *ctx), void *ctx);
struct replica_ticket {
    uint64_t cookie; /* never 0 */
    uint64_t index;  /* of the last applied entry */
    uint64_t epoch;  /* of the last routes for this node's workers */
};
/* Returns a ticket. Once replica_routes_reached() is true for it, every live
 * node routes by what this node has applied now. That may never happen if this
 * node loses its quorum. */
struct replica_ticket replica_routes_barrier(struct replica *r);
bool replica_routes_reached(const struct replica *r,
                            struct replica_ticket ticket);

/* Proposes one command; `done` is called on the cluster thread when it was
 * applied here (status 0), or its outcome is unknown. */
typedef void replica_done_fn(void *ctx, int status,
                             const struct machine_result *result);
void replica_submit(struct replica *r, struct bytes command,
                    replica_done_fn *done, void *ctx);
/* Any thread, while it runs: proposes a plugin's message; `replica` is one.
 * False: it is none, or too many are under way. */
struct avocet_message;
bool replica_publish(void *replica, const struct avocet_message *m);

/* ---- questions between nodes (cluster thread) */
/* Another node asks: answer once with cluster_answer(). One handler. */
typedef void replica_request_fn(void *ctx, struct replica *r, uint64_t node,
                                uint64_t request_id, struct bytes body);
void replica_on_request(struct replica *r, replica_request_fn *fn, void *ctx);
/* Asks a node; `done` is called once, ok false when no answer came in time. */
typedef void replica_answer_fn(void *ctx, bool ok, struct bytes body);
void replica_request(struct replica *r, uint64_t node, struct bytes body,
                     unsigned timeout_ms, replica_answer_fn *done, void *ctx);

#endif
