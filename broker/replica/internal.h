/* Private to broker/replica: the parts of the replica.
 *
 *   replica.c          open, thread, turn, install
 *   replica_lead.c     the leader's duties; rights of what is published late
 *   replica_propose.c  workers' commands -> proposals -> results
 *   replica_effects.c  the machine's effects -> items for the workers
 *   replica_routes.c   who wants which filter: machine + own workers -> routers
 *   replica_guests.c   who connects while the node is out of touch
 *   replica_bans.c     who may not connect
 *   replica_database.c   MQTT users and their rights
 *   replica_subscribe.c  SUBSCRIBE: interest, command, barrier, retained scan
 */
#ifndef BROKER_REPLICA_INTERNAL_H
#define BROKER_REPLICA_INTERNAL_H

#include "base/dictionary.h"
#include "base/error.h"
#include "base/hashmap.h"
#include "base/thread.h"
#include "broker/auth/access.h"
#include "broker/auth/ban.h"
#include "broker/filter/index.h"
#include "broker/mqtt/topic.h"
#include "broker/replica/replica.h"
#include "broker/state/checkpoint.h"

#include <event2/event.h>

/* A proposal is cut at this size or count; several may be in flight. */
#define REPLICA_PROPOSAL_BYTES    (64u << 10)
#define REPLICA_PROPOSAL_COMMANDS 1000u
#define REPLICA_FIRES_IN_FLIGHT   4u
#define REPLICA_FIRE_MAX          256u
/* Questions about rights in one turn. */
#define REPLICA_QUESTIONS 256u
/* A slice of a retained replay ends after it has visited this many topics. */
#define REPLICA_RETAINED_LOOKS 4096u

enum replica_part_kind {
    REPLICA_PART_BATCH,     /* exchange_batch */
    REPLICA_PART_COMMAND,   /* exchange_command */
    REPLICA_PART_SUBSCRIBE, /* struct subscribing */
    REPLICA_PART_SUBMIT,    /* replica_submit() */
    REPLICA_PART_DUTY,      /* the leader's own: ctx is the counter to lower */
};

/* Whose commands a proposal holds, in order. */
struct replica_part {
    enum replica_part_kind kind;
    uint32_t count; /* commands */
    void *owner;    /* by kind */
    replica_done_fn *done;
};

struct replica_proposal {
    struct replica_proposal *next; /* in the queue of those not yet taken */
    struct list link;              /* in `flying` once taken */
    struct buf commands;
    uint32_t count;
    struct replica_part *parts;
    size_t part_count, part_cap;
};

/* What the node's own connections and the machine say of one filter. Value of
 * the index `routes`. */
struct replica_route {
    uint64_t workers; /* of this node that have subscriptions */
    uint64_t nodes;   /* from the machine, self included */
    bool durable;     /* from the machine */
    bool changed;     /* on the list of changes of this turn */
};

/* One SUBSCRIBE or UNSUBSCRIBE on its way. */
struct subscribing {
    struct list link;             /* in one of the replica's lists */
    struct exchange_subscribe *x; /* NULL once it was answered */
    uint64_t taken;               /* log index applied when it came */
    uint64_t epoch;   /* the workers' routers that know of it, once applied */
    uint32_t *logged; /* filters that the SUBSCRIBE command names, in order */
    uint32_t logged_count;
};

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
    struct replica_bridges *bridges; /* NULL: no bridge is configured */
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
    bool stopping, stop_graceful;
    uint64_t stop_deadline_ms;

    unsigned workers;
    struct replica_outgoing out[EXCHANGE_WORKERS_MAX];
    bool publishes; /* a message is among what is on its way … */
    bool answers;   /* … or an answer */

    /* proposals */
    struct replica_proposal *building;
    struct replica_proposal *queue_first, *queue_last;
    struct list flying; /* taken by the cluster, not applied */
    struct machine_result *results;
    size_t results_cap;
    struct buf results_reasons;

    /* leader's duties */
    unsigned fires_in_flight, expires_in_flight, works_in_flight;

    struct buf claims; /* ranges of COMMAND_ACK_GROUP_CLAIM, of this turn */
    uint32_t claim_count;
    uint64_t unmatched_log_ms; /* cluster time of the next such log line */

    /* backlogs */
    struct disk_reader *reader; /* NULL while no state environment is open */
    unsigned refills_in_flight; /* reads and proposals of the current round */
    unsigned listings;
    uint64_t bounds_due_ms; /* cluster time of the next look at the bounds */

    /* routes */
    struct filter_index *routes;
    struct replica_change {
        struct filter_node *node;
        uint64_t told; /* workers whose routers hold something of it */
    } * changed;
    size_t changed_count, changed_cap;
    struct filter_matches matches;
    uint64_t epoch; /* of the last routes sent */
    struct replica_epoch {
        uint64_t epoch;
        uint64_t before;  /* index of the last entry that it does not cover */
        unsigned waiting; /* workers that have not answered */
    } * epochs;           /* ring of those outstanding, in order */
    size_t epoch_first, epoch_count, epoch_cap;
    uint64_t epoch_done; /* all up to this one are answered */
    uint64_t flushed;    /* index up to which epochs cover all changes */
    uint64_t published;
    struct u64map rotors; /* group id -> struct share_rotor */
    struct u64map rooms;  /* member id -> struct share_room */

    /* subscriptions on their way */
    struct list waiting;    /* struct subscribing, for log and barrier */
    struct list postponed;  /* struct subscribing, for the next incarnation */
    struct list routing;    /* struct subscribing, for the own workers */
    struct u64map barriers; /* cookie -> struct subscribing */
    uint64_t barrier_cookie;

    struct exchange_opened *opening; /* gets subscription() effects */
    unsigned opening_worker;
    struct exchange_applied **applied_wait;
    size_t applied_wait_count, applied_wait_cap;

    replica_request_fn *on_request;
    void *on_request_ctx;
    void (*on_turn)(void *ctx);
    void *on_turn_ctx;
    uint64_t tickets, ticket_reached; /* of replica_routes_barrier() */

    uint64_t log_bytes; /* applied since the last checkpoint was cut */
    uint64_t applying_index;
    _Atomic uint64_t retained;
    struct replica_setting {
        char *name, *value;
    } * settings; /* as this node's file has them */
    size_t setting_count, setting_cap;
    bool settings_proposed;
    void (*on_config)(void *ctx, struct bytes option, struct bytes value);
    void *on_config_ctx;
    struct access *access; /* NULL: everything is allowed */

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

/* ---- replica_lead.c */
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

/* ---- replica_propose.c */
void replica_take_batch(struct replica *r, struct exchange_batch *b);
void replica_take_command(struct replica *r, struct exchange_command *c);
/* Ends a connection, or refuses its CONNECT. */
void replica_refuse(struct replica *r, uint64_t conn, uint8_t reason);
/* Adds commands to the proposal being built. */
void replica_propose_part(struct replica *r, enum replica_part_kind kind,
                          struct bytes commands, uint32_t count, void *owner,
                          replica_done_fn *done);
/* End of turn: proposes the claims of this node's group members. */
void replica_propose_claims(struct replica *r);
/* End of turn: hands what was built to the cluster. */
void replica_propose_flush(struct replica *r);
/* The payload was applied with these results. */
void replica_proposal_applied(struct replica *r, struct replica_proposal *p,
                              uint64_t index, size_t results);
void replica_proposal_lost(struct replica *r, struct replica_proposal *p);
/* Everything that was not applied: its outcome is unknown. */
void replica_proposals_drop(struct replica *r);
bool replica_proposals_pending(const struct replica *r);
/* Applies a batch that needs no log (cluster of one). */
int replica_apply_volatile(struct replica *r, struct bytes batch,
                           struct machine_result *results, size_t max);

/* ---- replica_effects.c */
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

/* ---- replica_routes.c */
/* A worker has its first subscription of `filter` (no $share prefix), or lost
 * its last; appends COMMAND_INTEREST changes for the log to `interest` when the
 * node's own wish changed (not on a cluster of one); returns how many. */
uint32_t replica_interest(struct replica *r, unsigned worker,
                          struct bytes filter, bool add, struct buf *interest);
void replica_route_changed(struct replica *r, struct bytes filter,
                           uint64_t nodes, bool durable);
void replica_group_changed(struct replica *r, const struct group *g,
                           const struct group_member *m, bool joined);
/* Workers of this node with plain subscriptions that match. */
uint64_t replica_workers_for(struct replica *r, struct bytes topic);
/* End of turn: puts changes into the routes items; opens an epoch. */
void replica_routes_flush(struct replica *r);
void replica_routes_answered(struct replica *r, struct exchange_routes *x);
/* A new machine: forget what the old one said. */
void replica_routes_reset(struct replica *r);
/* Proposes the interest of all filters anew (new incarnation). */
void replica_interest_announce(struct replica *r);
void replica_routes_close(struct replica *r);
struct share_room *replica_room(struct replica *r, uint64_t member);

/* ---- replica_guests.c */
/* A CONNECT that asks for nothing replicated is answered here, if this node is
 * out of touch; false: it is not. */
bool replica_guest_comes(struct replica *r, uint64_t conn,
                         struct bytes client_id);
/* It goes, or the registry is to know it; returns when it came (cluster time),
 * 0 if the connection is none. */
uint64_t replica_guest_gone(struct replica *r, uint64_t conn);
void replica_guests_close(struct replica *r);

/* ---- replica_bans.c */
/* Is this an OPEN of somebody who may not connect? */
bool replica_bans_open(const struct replica *r, struct bytes command);
void replica_bans_opened(struct replica *r, uint64_t session);
void replica_bans_changed(struct replica *r, struct bytes name,
                          struct bytes value);
/* A slice of the search; true when it goes on. */
bool replica_bans_step(struct replica *r);
/* Before another machine, which will tell, takes this one's place. */
void replica_bans_reset(struct replica *r);
/* Begins to look for clients to be closed. */
void replica_bans_search(struct replica *r);

/* ---- replica_database.c */
/* A setting changed (value empty: it is gone). */
void replica_database_changed(struct replica *r, struct bytes setting,
                              struct bytes value);
/* The incarnation is open. */
void replica_database_opened(struct replica *r);
/* Once in a turn. */
void replica_database_step(struct replica *r);
/* Before `next`, which will tell, takes the machine's place. */
void replica_database_replace(struct replica *r, const struct machine *next);

/* ---- replica_subscribe.c */
void replica_take_subscribe(struct replica *r, struct exchange_subscribe *x);
/* Its commands were applied at index (or there were none). */
void replica_subscribe_applied(struct replica *r, struct subscribing *s,
                               uint64_t index,
                               const struct machine_result *results,
                               uint32_t count);
void replica_subscribe_lost(struct replica *r, struct subscribing *s);
/* The incarnation is closed: nothing is promised that was about to be. */
void replica_subscribe_closed(struct replica *r);
/* A new incarnation, whose interest was announced: on with those that waited
 * for it. */
void replica_subscribe_again(struct replica *r);
void replica_subscribe_barrier(struct replica *r, uint64_t cookie, bool ok);
/* Answers the subscriptions that all workers route by now. */
void replica_subscribe_step(struct replica *r);
/* Sends the next slice of retained messages; takes `p`. */
void replica_replay_slice(struct replica *r, struct exchange_replay *p);
void replica_subscribe_close(struct replica *r);

#endif
