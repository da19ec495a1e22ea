/* What the state machine is given and what it reports: the position of an
 * entry, its effects and its results. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_EVENTS_H
#define BROKER_STATE_MODEL_EVENTS_H

#include "broker/state/ground/command.h"
#include "broker/state/ground/groups/notice.h"

struct group;
struct group_entry;
struct group_member;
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
    bool begun;   /* the same user was sent it before, under this packet id */
    bool retain;  /* flag to send */
    bool initial; /* a retained message that this connection has asked for */
    struct message *message; /* borrowed */
    uint64_t message_id;
    const uint32_t *subscription_ids;
    size_t subscription_id_count;
    const struct group_entry *job; /* that it stands for; NULL: none */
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
    bool exempt; /* as in struct command_filter */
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
     * too many clients, 0x89 try again, 0x87 the session is another user's); no
     * CLOSED then. A connection that ends before opened() proposes CLOSED after
     * it. */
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
     * delivery too, and the QoS is group_entry.handed. */
    void (*group_deliver)(void *ctx, const struct group_member *m,
                          uint64_t entry, struct message *msg, bool dup);
    /* A message that took the log: each node gives it to its connections'
     * subscriptions whose effective QoS is not served by deliver(). Returns
     * whether it has any: that goes into the command's result (0x10), never
     * into the state. */
    bool (*publish)(void *ctx, struct message *msg, uint64_t index);
    /* Optional: all retained messages of one subscription are queued. */
    void (*replayed)(void *ctx, uint64_t node, uint64_t conn);
    /* Optional: a job with a Response Topic has failed for good. `reply` has
     * that topic, the job's Correlation Data, and the failure (job_result.h).
     */
    void (*request_failed)(void *ctx, struct message *reply);
    /* Optional: `successor` is about to replace or clear the retained message
     * of its topic, if there is one. */
    void (*retained_replaced)(void *ctx, const struct message *successor);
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
    /* A delayed message is published; by every replica. May be NULL. */
    void (*fired)(void *ctx, uint64_t late_ms);
    /* A session is over, with all that was its; by every replica. May be NULL.
     */
    void (*session_ended)(void *ctx, const struct machine_client *who);
    /* By every replica, before opened() of the next connection. May be NULL. */
    void (*client_lost)(void *ctx, const struct machine_lost *lost);
    /* A connection has ended with CLOSED; by every replica. May be NULL. */
    void (*client_closed)(void *ctx, const struct machine_client *who,
                          uint8_t reason);
    /* A setting changed (value empty: removed). May be NULL. */
    void (*setting)(void *ctx, struct bytes name, struct bytes value);
    /* Follows dropped() if the messages belonged to a queue: a client id or a
     * group's subscription. May be NULL. */
    void (*discarded)(void *ctx, int counter, struct bytes queue, uint64_t n);
    /* See base/report/mistake.h. May be NULL. */
    void (*mistake)(void *ctx, int kind, struct bytes subject);
    /* This node's member is assigned a group entry, which is delivered only
     * after the node has proposed COMMAND_ACK_GROUP_CLAIM for it. So an entry
     * without a claim was provably never sent. May be NULL. */
    void (*group_offer)(void *ctx, const struct group_member *m,
                        uint64_t entry);
    /* A delivery to this node's member has timed out and is no longer its own.
     * `id` is the sequence number if the member is durable, else the group
     * entry. May be NULL. */
    void (*group_revoke)(void *ctx, const struct group_member *m, uint64_t id);
    /* For the worker of this node's member. May be NULL. */
    void (*group_notice)(void *ctx, const struct group_member *m,
                         enum group_notice notice);
    /* The last receiver of a fan-out is served; by every replica. For the
     * flags, see machine_result_resolve(). May be NULL. */
    void (*fanout_done)(void *ctx, uint64_t id, bool matched, bool missed);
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
    /* This node's message_size_limit; 0: none. May be NULL. */
    uint32_t (*message_size_max)(void *ctx);
};

/* What it means if only full queues match a PUBLISH. */
enum machine_miss {
    MACHINE_MISS_REFUSE,
    MACHINE_MISS_RELEASE, /* see `missed` */
    MACHINE_MISS_ACCEPT,  /* 3.x cannot refuse a stored packet id */
};
/* Result per command of the batch. For SUBSCRIBE/UNSUBSCRIBE, `reasons` holds
 * one code per filter. For JOB_SET_READ, it holds a struct job_set_counts. */
struct machine_result {
    uint8_t reason; /* 0x00, 0x10, 0x90, 0x92 (unknown id), 0x97 (over a limit:
                       refused, or `routed` all the same) */
    bool routed;    /* PUBLISH: whatever the reason, receivers got it */
    bool received;  /* PUBLISH: a receiver had it before any fan-out */
    bool missed;    /* PUBLISH, 5.0: only full queues matched, but the packet id
                       is stored. Release it, and then refuse the message. */
    bool ignored;   /* not the owner at this log position, unknown …; an OPEN
                       that was refused (0x87, 0x89, 0x97) */
    bool duplicate; /* PUBLISH, STEP: its message had no effect */
    bool only_unretained; /* PUBLISH: nothing but the retaining has failed */
    uint8_t refusal;      /* STEP: enum step_refusal, which explains `reason` */
    uint8_t timeout_state; /* of a name that could not be cancelled */
    uint64_t id;           /* PUBLISH: message id; delayed: its id; KICK: the
                              session; DRAIN: how many messages still wait */
    uint64_t ticket;       /* LETTERS, JOBS: see model/tickets.h; 0: none */
    uint8_t *reasons;      /* borrowed until the next apply */
    size_t reason_count;
    /* PUBLISH: unless 0, the message is stored as a fan-out of this size. Its
     * result is provisional until fanout_done(). */
    uint32_t fanout_bytes;
    enum machine_miss on_miss;
    /* The bound of a tenant that explains 0x97, or NULL. Valid until the next
     * apply. */
    const struct quota_refusal *quota;
    /* A static text that explains 0x97 otherwise, or NULL: a queue's own limit,
     * or a lack of disk or memory. */
    const char *shortage;
};
/* Completes the result of a PUBLISH with what happened at its durable
 * receivers: one has it (`matched`), or one was at its bound (`missed`). */
void machine_result_resolve(struct machine_result *r, bool matched,
                            bool missed);

/* The feature level of the state: at least 1, and never falling. A proposer
 * checks it before it sends what a lower level does not know. */
uint32_t machine_level(const struct machine *m);
/* The effective max_dedup_keys. */
uint64_t machine_dedup_max(const struct machine *m);

#endif
