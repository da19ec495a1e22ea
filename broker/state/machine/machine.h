/* The replicated state machine: apply(state, entry) -> effects. Deterministic:
 * no clock (entries carry the leader's stamp), no random, no I/O, no thread,
 * no configuration of the node. Equal logs give equal rows on every node.
 * Delayed messages that only the disk has are read back by a call of the user's
 * (machine_options.read): the same bytes that were in memory.
 *
 * Owner: the cluster thread (or a simulator). No apply touches more than about
 * 1,000 rows: bigger work is marked at once and done by sliced follow-up
 * commands that the leader proposes (machine_work). The exception is fan-out: a
 * PUBLISH makes one queue entry (about 50 ns) per durable session it matches.
 *
 * Settings that apply looks at (decimal, absent or 0: no limit): delayed_max,
 * retained_max, retained_bytes_max, shared_queue_max (messages waiting in a
 * durable group, unless its policy says another number), clients_max (client
 * ids in the registry); SHARE_SETTING… (broker/mqtt/share.h): policies of
 * shared groups. */
#ifndef BROKER_STATE_MACHINE_MACHINE_H
#define BROKER_STATE_MACHINE_MACHINE_H

#include "broker/state/ground/command.h"
#include "broker/state/ground/delayed.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/ground/retained.h"
#include "broker/state/ground/store/rows.h"

struct machine;

/* Where a command stands in the log. */
struct machine_at {
    uint64_t index;
    uint64_t stamp_ms;
    uint64_t node, incarnation; /* proposer */
    uint32_t level;             /* machine level at this log position */
};

/* A durable delivery to the connection that owns the session. */
struct machine_delivery {
    uint64_t node, conn;
    uint64_t session;
    uint64_t seq; /* the packet id: command_delivery_id() */
    uint8_t qos;  /* effective, 1 or 2 */
    bool dup;     /* was in flight under an earlier owner or connection */
    bool retain;  /* flag to send */
    struct message *message; /* borrowed */
    const uint32_t *subscription_ids;
    size_t subscription_id_count;
};

/* Answer to an OPEN, once the session is free for its new owner. */
struct machine_opened {
    uint64_t index; /* of the log */
    uint64_t node, conn;
    uint64_t session;
    bool present; /* session present */
    bool durable; /* its state is in the machine */
    uint32_t expiry_s;
};

/* One subscription of a session, for opened() and the API. */
struct machine_subscription {
    uint64_t session;
    struct bytes full;
    uint8_t qos;
    bool no_local, retain_as_published;
    uint8_t retain_handling;
    uint32_t subscription_id;
};

/* Who a session was of. */
struct machine_client {
    struct bytes client_id, username;
    struct bytes peer, listener; /* of its last connection */
};

/* A client whose node went down while it was connected. */
struct machine_lost {
    struct machine_client client;
    uint64_t node;
    uint16_t port;
    uint8_t version;
    /* The connection that takes over its client id at once; next_node 0: none.
     */
    uint64_t next_node, next_conn;
};

/* Effects. Every replica emits all of them (the receiver looks at `node`),
 * except deliver, opened, close_connection, pubrel and group_deliver, which
 * are emitted only for node == machine_options.self. */
struct machine_events {
    /* CONNECT is accepted: then come subscription() for each subscription of
     * a present session, deliver()/pubrel() for what is in flight, in order. */
    void (*opened)(void *ctx, const struct machine_opened *o);
    void (*subscription)(void *ctx, uint64_t node, uint64_t conn,
                         const struct machine_subscription *s);
    /* The connection lost its session (0x8E taken over, 0x98 kicked): it must
     * stop, close and propose CLOSED (which releases the session). Session 0:
     * its OPEN was superseded before it was answered (0x8E) or cannot be (0x97
     * too many clients, 0x89 try again); no CLOSED then. A connection that ends
     * before opened() proposes CLOSED after it. */
    void (*close_connection)(void *ctx, uint64_t node, uint64_t conn,
                             uint64_t session, uint8_t reason);
    void (*deliver)(void *ctx, const struct machine_delivery *d);
    /* PUBREC is committed (or the session was resumed in that state): send
     * PUBREL. */
    void (*pubrel)(void *ctx, uint64_t node, uint64_t conn, uint64_t session,
                   uint64_t seq);
    /* A member gets this message, at min(its QoS, the message's): a transient
     * one of any kind of group, or a durable one at QoS 0. entry 0: nothing to
     * acknowledge to the machine; else COMMAND_ACK_GROUP, after a QoS 0
     * delivery too. */
    void (*group_deliver)(void *ctx, const struct group_member *m,
                          uint64_t entry, struct message *msg, bool dup);
    /* A message that took the log: each node gives it to its connections'
     * subscriptions whose effective QoS is not served by deliver(). Returns
     * whether it has any: that goes into the command's result (0x10), never
     * into the state. */
    bool (*publish)(void *ctx, struct message *msg, uint64_t index);
    /* What publishers must know of a filter: which nodes have connections that
     * want it, and whether a match at QoS >= 1 must take the log (durable
     * subscription granted QoS >= 1). Nodes 0 and not durable: forget it. */
    void (*route)(void *ctx, struct bytes filter, uint64_t nodes, bool durable);
    /* Members of groups, for publishers; `g->durable` makes a QoS >= 1 match
     * take the log. m NULL: the group itself is there or has another policy
     * (joined), or is gone: a durable one needs no members. */
    void (*group_changed)(void *ctx, const struct group *g,
                          const struct group_member *m, bool joined);
    /* A drop on purpose: which counter (enum counter), for the API. */
    void (*dropped)(void *ctx, int counter, uint64_t n);
    /* Something happened that is counted; by every replica. May be NULL. */
    void (*counted)(void *ctx, int counter, uint64_t n);
    /* A session is over, with all that was its; by every replica. May be NULL.
     */
    void (*session_ended)(void *ctx, const struct machine_client *who);
    /* By every replica, before opened() of the next connection. May be NULL. */
    void (*client_lost)(void *ctx, const struct machine_lost *lost);
    /* A setting changed (value empty: removed). May be NULL. */
    void (*setting)(void *ctx, struct bytes name, struct bytes value);
    /* Follows dropped() if the messages belonged to a queue: a client id or a
     * group's subscription. May be NULL. */
    void (*discarded)(void *ctx, int counter, struct bytes queue, uint64_t n);
    /* This node's member is assigned a group entry, which is delivered only
     * after the node has proposed COMMAND_ACK_GROUP_CLAIM for it. So an entry
     * without a claim was provably never sent. May be NULL. */
    void (*group_offer)(void *ctx, const struct group_member *m,
                        uint64_t entry);
    /* A delivery to this node's member has timed out and is no longer its own.
     * `id` is the sequence number if the member is durable, else the group
     * entry. May be NULL. */
    void (*group_revoke)(void *ctx, const struct group_member *m, uint64_t id);
};

struct machine_options {
    uint64_t self; /* filters effects, never state */
    const struct machine_events *events;
    void *ctx;
    /* Reads a row back, see struct delayed_options. NULL: none is forgotten. */
    int (*read)(void *ctx, uint8_t table, uint64_t key, struct bytes *out);
    /* Has this node a subscriber for the topic that the log does not know?
     * Only a cluster of one has any. Never called by apply. May be NULL. */
    bool (*is_wanted)(void *ctx, struct bytes topic);
};

struct machine *machine_create(const struct machine_options *opt);
void machine_destroy(struct machine *m);

/* Loads every row of a view; ERR_CORRUPT / ERR_VERSION with a sentence. Emits
 * nothing; call machine_announce() after. */
int machine_load(struct machine *m, struct tables_view *v, char *error);
/* Emits route, group_changed (joined) and setting for everything there is. */
void machine_announce(struct machine *m);
/* The machine level of the state: 1, or 2 once an entry of that level was
 * applied. A proposer checks it before it sends what level 1 does not know. */
uint32_t machine_level(const struct machine *m);
struct rows *machine_rows(struct machine *m);
/* Hash over all rows by (table, key, value): equal states hash equal, loaded
 * or lived in. Linear; for tests and /status. */
uint64_t machine_hash(struct machine *m);

/* ---- apply */
/* Result per command of the batch. For SUBSCRIBE/UNSUBSCRIBE, `reasons` holds
 * one code per filter. */
struct machine_result {
    uint8_t reason; /* 0x00, 0x10, 0x90, 0x92 (unknown id), 0x97 (over a limit:
                       refused, or `routed` all the same) */
    bool routed;    /* PUBLISH: whatever the reason, receivers got it */
    bool missed;    /* PUBLISH, 5.0: only full queues matched, but the packet id
                       is stored. Release it, and then refuse the message. */
    bool ignored;   /* not the owner at this log position, unknown …; an OPEN
                       that was refused (0x89, 0x97) */
    uint64_t id;    /* PUBLISH: message id; delayed: its id; KICK: the
                       session; DRAIN: how many messages still wait */
    uint8_t *reasons; /* borrowed until the next apply */
    size_t reason_count;
};
/* Applies all commands of a batch. `results` (may be NULL) gets one element
 * per command, at most `max`; returns how many commands there were, or
 * ERR_CORRUPT / ERR_VERSION (the node must stop). */
int machine_apply(struct machine *m, const struct machine_at *at,
                  struct bytes batch, struct machine_result *results,
                  size_t max);
/* For a cluster of one: applies a batch that is not in the log (OPEN, CLOSED
 * of transient clients without a will, INTEREST). What it creates is volatile:
 * not stored, gone after a restart; its ids have bit 63 set. A command for
 * which machine_needs_log() is true must be proposed instead; of those only a
 * SUBSCRIBE or UNSUBSCRIBE is applied here (to memberships that are not
 * stored), which is safe for groups without durable members alone: who gets
 * what of a durable group must be the same when the log is read again.
 * Ask right before. A volatile session whose SUBSCRIBE is proposed is written
 * down by it: from then on its CLOSED needs the log, and an OPEN of its client
 * id, or the log alone would keep a member that is gone. Otherwise a volatile
 * session gives way at once to an OPEN of the same client id. */
int machine_apply_volatile(struct machine *m, const struct machine_at *at,
                           struct bytes batch, struct machine_result *results,
                           size_t max);
bool machine_needs_log(const struct machine *m, const struct command *c);
void machine_subscribe_proposed(struct machine *m, uint64_t session);

void machine_node_up(struct machine *m, const struct machine_at *at,
                     uint64_t node, uint64_t incarnation);
/* Marks; the work is done by SETTLE commands. */
void machine_node_down(struct machine *m, const struct machine_at *at,
                       uint64_t node, uint64_t incarnation);

/* ---- rights, asked by those who propose, never by apply */
/* A message that is about to go out without its publisher being there. */
struct machine_late {
    uint64_t id; /* of the delayed message, or of the will's message */
    struct bytes client_id, username;
    struct bytes peer;     /* empty: not known any more */
    struct bytes listener; /* its name; empty: not known */
    struct message_parts message;
};
/* NULL for a `struct machine_judge *`: nobody decides, all may go out. */
struct machine_judge {
    bool (*allow)(void *ctx, const struct machine_late *late);
    void *ctx;
    uint32_t left; /* questions that may still be asked; counted down */
};

/* ---- what the leader must propose, and when */
/* Cluster time at which FIRE or EXPIRE is due; UINT64_MAX: nothing. */
uint64_t machine_next_fire(struct machine *m);
uint64_t machine_next_expire(struct machine *m);
/* Append the command for what is due at now_ms, at most `max` of it, with what
 * `judge` says; false when nothing is due, or no question is left for it. With
 * a judge, at most one FIRE and one EXPIRE may be on their way: each knows only
 * what is due next. The same holds for FIRE with `is_wanted`. Messages of the
 * API are not asked about. */
bool machine_propose_fire(struct machine *m, uint64_t now_ms, uint32_t max,
                          struct machine_judge *judge, struct buf *out);
bool machine_propose_expire(struct machine *m, uint64_t now_ms, uint32_t max,
                            struct machine_judge *judge, struct buf *out);
/* Appends SETTLE / REPLAY commands for work that is waiting; false if none. */
bool machine_work(struct machine *m, struct machine_judge *judge,
                  struct buf *out);
/* Asks about the will that the client's present session has, for an OPEN right
 * before it is proposed. `list` holds what the command then points to. */
void machine_judge_open(const struct machine *m, struct machine_judge *judge,
                        struct command_open *open, struct buf *list);
/* Would an OPEN of this client id be refused for clients_max? For a cluster of
 * one, where apply cannot count the sessions that are not in the log. */
bool machine_is_full(const struct machine *m, struct bytes client_id);
/* Is this a message of QoS 2 that was accepted before, and not released? */
bool machine_is_repeat(const struct machine *m,
                       const struct command_publish *p);

/* ---- reading (same thread) */
struct machine_session {
    uint64_t id;
    struct bytes client_id, username, peer, listener;
    uint64_t node, conn; /* node 0: offline */
    bool durable, online;
    uint8_t version;
    bool clean_start;
    uint16_t keep_alive, port;
    uint32_t expiry_s, receive_max, queue_max;
    uint64_t created_ms, connected_ms, disconnected_ms;
    uint64_t queued, inflight, dropped; /* of durable sessions */
    uint64_t subscriptions;
};
bool machine_session_get(const struct machine *m, struct bytes client_id,
                         struct machine_session *out);
bool machine_session_by_id(const struct machine *m, uint64_t id,
                           struct machine_session *out);
/* In order of id, after `after`; fn returns false to stop. */
void machine_sessions_list(const struct machine *m, uint64_t after,
                           bool (*fn)(void *ctx,
                                      const struct machine_session *s),
                           void *ctx);
/* Subscriptions held in the machine (durable sessions; shared ones of all). */
void machine_subscriptions_list(
    const struct machine *m, uint64_t session,
    bool (*fn)(void *ctx, const struct machine_subscription *s), void *ctx);
/* The queue of a durable session, in order, behind the number `after` (0: from
 * the start). */
struct machine_queued {
    uint64_t seq;
    bool inflight; /* its owner has it; else it waits */
    uint8_t qos;   /* effective */
    uint64_t id;   /* of the message */
    const struct message *message;
};
void machine_queue_list(const struct machine *m, uint64_t session,
                        uint64_t after,
                        bool (*fn)(void *ctx, const struct machine_queued *q),
                        void *ctx);
struct retained *machine_retained(struct machine *m);
struct delayed *machine_delayed(struct machine *m);
struct groups *machine_groups(struct machine *m);
/* Value of a setting; empty when there is none. */
struct bytes machine_setting(const struct machine *m, struct bytes name);
/* Those whose names begin with `prefix`, in order of name; fn returns false to
 * stop. */
void machine_settings_list(const struct machine *m, struct bytes prefix,
                           bool (*fn)(void *ctx, struct bytes name,
                                      struct bytes value),
                           void *ctx);

struct machine_counts {
    uint64_t sessions, online, durable_sessions, subscriptions, routes;
    uint64_t retained, delayed, bodies, body_bytes, queued, groups;
};
void machine_counts(const struct machine *m, struct machine_counts *out);

#endif
