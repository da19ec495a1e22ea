/* Private to broker/replica: the parts of the replica.
 *
 *   replica.c    open, thread, turn, install
 *   lead.c       the leader's duties; rights of what is published late
 *   propose.c    workers' commands -> proposals -> results
 *   effects.c    the machine's effects -> items for the workers
 *   routes.c     who wants which filter: machine + own workers -> routers
 *   guests.c     who connects while the node is out of touch
 *   bans.c       who may not connect
 *   database.c   MQTT users and their rights
 *   subscribe.c  SUBSCRIBE: interest, command, barrier
 *   replays.c    retained messages for new subscriptions
 *   publish.c    messages that plugins publish
 *   backlog.c    backlog refills and bounds; reader.c reads the lanes
 *   bridges/     the bridge plugin's access to the replicated state
 *   pressure.c   admission while disk or memory is short
 */
#ifndef BROKER_REPLICA_INTERNAL_H
#define BROKER_REPLICA_INTERNAL_H

#include "base/dictionary.h"
#include "base/error.h"
#include "base/hashmap.h"
#include "base/thread.h"
#include "broker/auth/access.h"
#include "broker/auth/ban.h"
#include "broker/mqtt/topic.h"
#include "broker/replica/bounds.h"
#include "broker/replica/calls.h"
#include "broker/replica/catch_up.h"
#include "broker/replica/clock.h"
#include "broker/replica/fanouts.h"
#include "broker/replica/logins.h"
#include "broker/replica/policies/policy_file.h"
#include "broker/replica/propose.h"
#include "broker/replica/replays.h"
#include "broker/replica/replica.h"
#include "broker/replica/routes.h"
#include "broker/replica/shortage.h"
#include "broker/replica/start_progress.h"
#include "broker/replica/subscribe.h"
#include "broker/replica/tenants.h"
#include "broker/state/machine/checkpoint.h"
#include "broker/state/quota/quota.h"

#include <event2/event.h>

#define REPLICA_FIRE_MAX          256u
/* Questions about rights in one turn. */
#define REPLICA_QUESTIONS 256u
/* A slice of a retained replay ends after it has visited this many topics. */
#define REPLICA_RETAINED_LOOKS 4096u

#define REPLICA_OPEN_BUCKETS 256U /* see replica_opens_in_flight() */

/* Items on their way to one worker, in order. */
struct replica_outgoing {
    struct inbox *inbox;
    struct replica_chain {
        struct inbox_item *first, *last;
    } items, answers;                       /* see replica_answer() */
    struct exchange_deliveries *deliveries; /* open chunk, not linked yet */
    _Atomic size_t backlog; /* memory that waits for the worker, bytes */
    const struct message
        *counted; /* last of `items` in that: its deliveries share it */
    struct exchange_routes *routes; /* open chunk */
};

struct replica {
    struct cluster *cluster;
    struct machine *machine;
    struct checkpoint *checkpoint;
    struct tables *tables;
    struct tables_view *view; /* of this turn; NULL: nothing was read yet */
    struct inbox *inbox;
    struct event *timer;             /* the leader's next duty */
    struct replica_bridges *bridges; /* NULL without `access` */
    struct ticket_sync *ticket_sync;
    struct thread *thread;
    char *data_dir;
    char *staging;
    struct env_options state_env;
    struct machine_options machine_options;
    struct cluster_events events;
    uint64_t self;
    uint64_t incarnation; /* 0: closed */
    bool paused;          /* cluster_paused(), in the last turn */
    bool alone, installing;
    bool unreadable; /* the machine is empty, and must not be stored */
    bool apply_waits; /* for a checkpoint */
    bool omitted;     /* as last passed to can_apply() */
    bool awaits_disk; /* a checkpoint failed, and the disk is low */
    bool stopping, stop_graceful;
    uint64_t stop_deadline_ms;

    unsigned workers;
    struct replica_outgoing out[EXCHANGE_WORKERS_MAX];
    uint64_t evicted; /* the connection that the OPEN in hand replaces, or 0 */
    bool publishes; /* a message or route is among what is on its way … */
    bool answers;   /* … or an answer */

    struct replica_proposals proposals;
    unsigned opens_in_flight[REPLICA_OPEN_BUCKETS];
    struct replica_fanouts fanouts;

    /* leader's duties */
    unsigned fires_in_flight, expires_in_flight, works_in_flight;
    struct replica_clock clock;
    unsigned revokes_in_flight;
    uint64_t revokes_due_ms; /* cluster time of the next look at them */

    struct buf claims; /* ranges of COMMAND_ACK_GROUP_CLAIM, of this turn */
    uint32_t claim_count;
    struct shortage_ledger shortage;
    struct {                     /* see pressure.c */
        struct u64map postponed; /* ids of time-outs */
        uint64_t next_ms;        /* boot time at which that set begins anew */
    } grace;
    struct {                   /* see tenants.h */
        struct quota_node node;
        bool measured; /* in this turn */
        uint64_t due_ms; /* cluster time of the next review */
        struct share_grace grace;
        bool changed; /* a tenant or a policy, since the last review */
    } tenants;
    struct replica_logins logins;
    uint64_t unmatched_log_ms; /* cluster time of the next such log line */

    /* backlogs */
    struct disk_reader *reader; /* NULL while no state environment is open */
    struct prefetch *prefetch;  /* likewise */
    unsigned refills_in_flight; /* reads and proposals of the current round */
    unsigned listings;
    uint32_t indexed_lane; /* of a read for the history's index; 0: none */
    uint64_t index_due_ms; /* boot time of the next check of the index */
    uint64_t names_wait_ms; /* see replica_holds_named_timeouts() */
    uint64_t refill_due_ms; /* cluster time of the next round, if it is paced */
    struct replica_bounds bounds;
    uint64_t measured_disk_bytes; /* see replica_backlog_step() */
    struct cluster_disk disk;     /* paces the sweeps of removed rows */
    uint64_t disk_due_ms;         /* boot time of its next update */

    struct replica_routes routes;
    struct replica_subscriptions subscriptions;
    struct replica_calls calls;

    struct exchange_opened *opening; /* gets subscription() effects */
    struct exchange_applied **applied_wait;
    size_t applied_wait_count, applied_wait_cap;

    replica_request_fn *on_request;
    void *on_request_ctx;
    void (*on_turn)(void *ctx);
    void *on_turn_ctx;
    uint64_t tickets, ticket_reached; /* of replica_routes_barrier() */

    uint64_t log_bytes; /* applied since the last checkpoint was cut */
    _Atomic uint64_t retained;
    _Atomic uint64_t settings_version;
    struct replica_setting {
        char *name, *value;
    } * settings; /* as this node's file has them */
    size_t setting_count, setting_cap;
    bool settings_proposed;
    struct policy_file policies;
    char *node_name;            /* may be NULL */
    uint64_t named_incarnation; /* see replica_node_name_step() */
    void (*on_config)(void *ctx, struct bytes option, struct bytes value);
    void (*on_caught_up)(void *ctx); /* NULL once it has been called */
    void *on_config_ctx;
    struct access *access; /* NULL: everything is allowed */

    struct start_progress start_progress; /* until on_caught_up is called */
    bool awaits_first_incarnation;
    bool nodes_sent;              /* the workers know the live set */
    bool is_founder;              /* its file lists the cluster's members */
    struct hashmap guests;        /* struct guest by client id … */
    struct u64map guests_by_conn; /* … and by connection */

    struct bans *bans;
    struct admission *admission; /* may be NULL */
    bool banning;                /* looks for clients to be closed … */
    uint64_t banning_after;      /* … behind this session */

    struct dictionary users_gone; /* whose connections are to be closed … */
    uint64_t gone_until_ms;       /* … monotonic; 0: nobody's */
    bool rights_changed;          /* the workers are to be told */
};

/* ---- lead.c */
void replica_settings_init(struct replica *r,
                           const struct replica_options *opt);
void replica_settings_close(struct replica *r);
/* A setting changed: is it an option that the cluster sets for all nodes? */
void replica_config_changed(const struct replica *r, struct bytes name,
                            struct bytes value);
/* Before another machine, which will tell, takes this one's place. */
void replica_config_reset(const struct replica *r);
void replica_propose_setting(struct replica *r, const char *name,
                             const char *value);
/* Proposes what the leader has to, if this node is it. */
void replica_lead(struct replica *r);
/* Asks about a will that this OPEN brings up; true when `out` has the command
 * anew, with the answer. */
bool replica_judge_open(struct replica *r, struct bytes command,
                        struct buf *out);
/* Fills in and returns `judge`; NULL if every message may be published. */
struct machine_judge *replica_judge(struct replica *r,
                                    struct machine_judge *judge,
                                    uint32_t questions);

/* ---- effects.c */
extern const struct machine_events replica_machine_events;
/* Appends an item to what goes to a worker (closes open chunks first). */
void replica_post(struct replica *r, unsigned worker, struct inbox_item *item);
/* The same for what lets a publisher's next message go past the log: it is
 * posted once every worker has the messages that were applied before it. */
void replica_answer(struct replica *r, unsigned worker,
                    struct inbox_item *item);
/* The same for a batch of a worker's. Publishers wait for the worker that is
 * furthest behind, once that is much: their answer goes by way of it, behind
 * what it has not done. Receivers' acknowledgements, which nobody waits for, do
 * not: they make room. */
void replica_answer_batch(struct replica *r, struct exchange_batch *b);
struct exchange_delivery *replica_delivery(struct replica *r, unsigned worker);
/* Log entries were skipped: the clean sessions of every worker may have missed
 * messages. */
void replica_send_gap(struct replica *r);
/* End of turn: posts everything gathered. */
void replica_effects_flush(struct replica *r);
void replica_send_nodes(struct replica *r);
/* As EXCHANGE_INCARNATION says it. */
void replica_send_incarnation(struct replica *r, uint64_t node,
                              uint64_t incarnation);

/* ---- guests.c */
bool replica_has_quorum(const struct replica *r);
/* Until the first incarnation of this process opens, the state and the applied
 * entries describe the connections of an earlier process. */
bool replica_is_starting(const struct replica *r);
/* In each iteration: tells the workers how far a starting node is. */
void replica_starting_step(struct replica *r);
/* Will a client that is disconnected for this reason look for a node? */
bool replica_is_redirect(uint8_t reason);
/* The client has lost its node; see broker/limits/redirects.h. */
void replica_expect_client(const struct replica *r, struct bytes client_id,
                           struct bytes address, struct bytes username);
/* The same, if the command is an OPEN for an id that counts as connected. */
void replica_note_reconnect(const struct replica *r, struct bytes command);
/* Without a quorum, accepts a CONNECT that asks for nothing replicated, and
 * refuses any other. */
void replica_guest_comes(struct replica *r, uint64_t conn,
                         const struct command_open *open);
/* It goes, or the registry is to know it; returns when it came (cluster time),
 * 0 if the connection is none. */
uint64_t replica_guest_gone(struct replica *r, uint64_t conn);
void replica_guests_close(struct replica *r);

/* ---- owner.c: an OPEN for another user's session */
/* Removes the flags that other nodes cannot decode yet. */
void replica_owner_downgrade(const struct replica *r,
                             struct exchange_command *x);
/* Is it a client's OPEN with the local client id of a bridge? */
bool replica_owner_is_bridge(const struct replica *r,
                             const struct exchange_command *x);
/* Does what the state machine cannot decide, and may rewrite the command. True
 * if the OPEN was refused or has gone back to its worker: `x` is consumed. */
bool replica_owner_takes(struct replica *r, struct exchange_command *x);
/* Counts the OPENs that a cluster of one has proposed and not yet applied, for
 * this client id and a few others. */
unsigned *replica_opens_in_flight(struct replica *r, struct bytes client_id);

/* ---- bans.c */
/* Is this an OPEN of somebody who may not connect? */
bool replica_bans_open(const struct replica *r, struct bytes command);
bool replica_bans_at(const struct replica *r, const struct command_open *open,
                     uint64_t date_ms);
void replica_bans_opened(struct replica *r, uint64_t session);
void replica_bans_changed(struct replica *r, struct bytes name,
                          struct bytes value);
/* A slice of the search; true when it goes on. */
bool replica_bans_step(struct replica *r);
/* Before another machine, which will tell, takes this one's place. */
void replica_bans_reset(struct replica *r);
/* Begins to look for clients to be closed. */
void replica_bans_search(struct replica *r);

/* ---- database.c */
/* A setting changed (value empty: it is gone). */
void replica_database_changed(struct replica *r, struct bytes setting,
                              struct bytes value);
/* The incarnation is open. */
void replica_database_opened(struct replica *r);
/* Once in a turn. */
void replica_database_step(struct replica *r);
/* Before `next`, which will tell, takes the machine's place. */
void replica_database_replace(struct replica *r, const struct machine *next);

#endif
