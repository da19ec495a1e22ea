/* Messages between workers, and between workers and the cluster thread. Data
 * only. Every struct begins with an inbox_item whose type is one of these.
 *
 * Ownership is in the name of each: "returns" means that the receiver sends the
 * same struct back to its maker, who frees it; "given" means that the receiver
 * frees it with exchange_free(). */
#ifndef BROKER_ROUTE_EXCHANGE_H
#define BROKER_ROUTE_EXCHANGE_H

#include "base/bytes.h"
#include "base/inbox.h"
#include "base/list.h"
#include "base/tls/channel.h"
#include "broker/mqtt/message.h"
#include "broker/mqtt/share_job.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* A connection: (worker << 48) | counter, never reused within a process. */
#define EXCHANGE_CONN(worker, n)   ((uint64_t)(worker) << 48 | (uint64_t)(n))
#define EXCHANGE_CONN_WORKER(conn) ((unsigned)((conn) >> 48))
#define EXCHANGE_WORKERS_MAX       64u

enum exchange_type {
    /* worker -> cluster thread */
    EXCHANGE_BATCH = 1, /* exchange_batch, returns */
    EXCHANGE_COMMAND,   /* exchange_command, given: OPEN or CLOSED */
    EXCHANGE_SUBSCRIBE, /* exchange_subscribe, returns */
    EXCHANGE_APPLIED,   /* exchange_applied, returns when applied >= index */
    EXCHANGE_LINK_DOWN, /* exchange_node, given: no mesh link for D */
    EXCHANGE_REPLAY,    /* exchange_replay, given in both directions */
    EXCHANGE_REPLY,     /* exchange_reply, given */
    EXCHANGE_UNREAD,    /* exchange_unread, given */
    /* cluster thread -> worker */
    EXCHANGE_OPENED = 32, /* exchange_opened, given */
    EXCHANGE_CLOSE,       /* exchange_close, given */
    EXCHANGE_DELIVERIES,  /* exchange_deliveries, given */
    EXCHANGE_ROUTES,      /* exchange_routes, returns (that is its ack) */
    EXCHANGE_NODES,       /* exchange_nodes, given */
    EXCHANGE_INCARNATION, /* exchange_node, given: own incarnation opened
                             (incarnation > 0) or closed (0; node 0: for good,
                             this node was removed) */
    EXCHANGE_RIGHTS,      /* inbox_item, given: rights may have changed */
    EXCHANGE_MESH,        /* exchange_mesh, given: accepted peer connection */
    EXCHANGE_LOST,        /* exchange_lost, given */
    EXCHANGE_FANOUT,      /* exchange_fanout, given */
    EXCHANGE_INHERIT,     /* exchange_command, given: see `may_inherit` */
    EXCHANGE_SUBSCRIBED,  /* exchange_subscribed, given */
    EXCHANGE_AWAITED,     /* exchange_awaited, given */
    /* worker -> worker */
    EXCHANGE_FORWARD = 64, /* exchange_forward, given */
    EXCHANGE_SOCKET,       /* exchange_socket, given */
    /* anyone -> worker or cluster thread */
    EXCHANGE_CALL = 96, /* exchange_call, returns if reply_to is set */
    EXCHANGE_ACCESS,    /* exchange_access, given: to a worker */
};

/* ---- commands for the log */
/* Commands PUBLISH, RELEASE, ACK encoded one behind the other; always through
 * the log. Comes back when this node has applied it (status 0), or the outcome
 * is unknown (ERR_UNKNOWN: the clients concerned must be closed). */
struct exchange_batch {
    struct inbox_item item;
    unsigned worker;
    uint64_t
        incarnation; /* it must go out under this one or be lost, so that
                        nothing overtakes what was lost before it; 0: any */
    struct buf commands;
    uint32_t count;
    int status;
    uint64_t sent_ms; /* boot time of its worker */
    uint64_t held_ms; /* how long its publishers were paused before that */
    uint64_t index;   /* log index at which it was applied */
    struct exchange_result {
        uint8_t reason;
        /* See struct machine_result. */
        bool routed, only_unretained, missed, ignored;
        uint8_t refusal, timeout_state; /* the same */
        bool duplicate;                 /* the same */
        bool unlogged;                  /* answered without being proposed */
        bool has_counts;       /* its cause is a struct job_set_counts */
        uint32_t fanout_bytes; /* unless 0, an exchange_fanout has the result */
        uint64_t id;
        uint32_t cause;      /* 1 + its offset in `causes`; 0: none */
    } * results;             /* count elements when status is 0 */
    struct exchange_waiter { /* the worker's own; others see whether there are
                                any: NULL for acknowledgements */
        uint64_t conn;
        uint32_t slot; /* what waits, see session */
        uint8_t kind;
        /* It takes the log only for its order, so the cluster thread never
         * refuses it. */
        bool is_carried;
        uint64_t sequence; /* of a client's PUBLISH; otherwise 0 */
    } * waiters; /* count elements */
    size_t waiter_cap;
    bool stores;       /* see command_stores_message() */
    bool bridged;      /* it has a bridge's incoming message */
    /* With `bridged`: no bridge had a stored one when the batch was answered.
     */
    bool none_stored;
    struct buf causes; /* terminated reason strings that name a tenant */
};

/* The result of a PUBLISH that became a fan-out. It can arrive before its
 * batch, which may come back by way of another worker. */
struct exchange_fanout {
    struct inbox_item item;
    struct exchange_waiter waiter;
    int status;     /* as of a batch */
    uint64_t index; /* of the log, at which it ended */
    uint32_t bytes; /* the batch's fanout_bytes */
    struct exchange_result result;
};

/* One OPEN or CLOSED. The answer to OPEN is EXCHANGE_OPENED, or EXCHANGE_CLOSE
 * with a reason if it cannot be (0x88 no quorum …, 0x8E: it is of a connection
 * that was there `again`, and the client has another one by now). */
struct exchange_command {
    struct inbox_item item;
    unsigned worker;
    uint64_t conn;
    bool again;
    bool guest; /* without a quorum, it is accepted locally or refused */
    /* OPEN: to resume another user's session, the client must be authorized
     * for its subscriptions. The item then returns as EXCHANGE_INHERIT with
     * that list, and the worker posts it again if it allows every filter. */
    bool may_inherit;
    bool own_bridge; /* OPEN: of one of this node's bridges */
    struct buf subscriptions; /* command_filter_next() */
    struct buf command;
};

/* A payment for which the node lacks memory. */
struct exchange_unread {
    struct inbox_item item;
    /* Three blobs: the client's user name, its mount point, and the name of the
     * time-out that the payment cancels. */
    struct buf texts;
};

/* SUBSCRIBE or UNSUBSCRIBE of one packet. The worker has put the filters into
 * its own router already (or taken them out). Comes back when every live node
 * routes (promise 2), with one reason per filter. */
struct exchange_filter {
    struct bytes full; /* view into `text` */
    uint8_t qos;
    bool no_local, retain_as_published;
    bool exempt; /* as in struct command_filter */
    uint8_t retain_handling;
    bool existed; /* in the session before (for retain handling 1) */
    bool turns;   /* the worker's first subscription of it, or its last went:
                     others must know */
    bool tenant_only; /* a tenant's queue admits it only for that tenant; on
                         its return: it was refused for that */
    bool joins;   /* its group's messages wait for the SUBACK; the worker's */
    uint32_t subscription_id;
    uint64_t offset; /* of a stream; see broker/mqtt/stream_filter.h */
    struct job_options jobs;
    uint8_t reason; /* in: >= 0x80: refused by the worker already, skip */
};
#define EXCHANGE_OTHER_TENANT                                                  \
    "the queue belongs to another tenant; add the user to that tenant, or "    \
    "give it an allow rule that names the queue"
struct exchange_subscribe {
    struct inbox_item item;
    const char *refusal; /* a constant reason string for SUBACK, or NULL */
    unsigned worker;
    uint64_t conn, session;
    uint64_t replay_serial; /* with send_retained: its number, from 1 */
    uint64_t number;        /* with awaited: returns in exchange_subscribed */
    bool durable;
    bool remove;        /* UNSUBSCRIBE */
    bool quiet;         /* no SUBACK: interest of a resumed or ended session */
    bool silent;        /* no SUBACK: the client did not ask */
    bool awaited;       /* an exchange_subscribed is wanted, and not yet sent */
    bool send_retained; /* false for quiet ones */
    bool name_ignored;  /* the client counts as anonymous despite its name */
    bool retained_lookup; /* its one filter's value precedes the SUBACK */
    uint8_t version;
    uint16_t packet_id;
    int status; /* 0 or ERR_UNKNOWN (close the client) */
    char *cause; /* reason string that names a tenant; owned; may be NULL */
    struct message *retained; /* that value; owned; may be NULL */
    struct buf text;
    struct exchange_filter *filters;
    uint32_t count;
};

/* This node has applied a subscription, and all its workers have the routes.
 * Other nodes may not have applied it yet. */
struct exchange_subscribed {
    struct inbox_item item;
    uint64_t conn;
    uint64_t number; /* of its exchange_subscribe */
    uint64_t index;  /* of the log */
};

/* A worker's request about the replays of retained messages of one connection.
 * It returns with their status, after the deliveries that it has caused. */
#define EXCHANGE_REPLAY_MESSAGES 512u       /* a slice ends at this many */
#define EXCHANGE_REPLAY_BYTES    (1u << 20) /* or once it is this large */
enum exchange_replay_kind {
    REPLAY_NOTICE, /* not a request: the status has changed */
    REPLAY_APPLIED, /* the same: the filters in `topics` have been applied */
    REPLAY_SLICE,  /* send the next slice */
    REPLAY_HURRY,  /* do not wait for the pending SUBACKs */
    REPLAY_LOOKUP, /* send the values of `topics` now, if they are still due */
    REPLAY_CLOSE,  /* the connection has ended; this does not return */
};
struct exchange_replay_status {
    uint64_t oldest; /* replay_serial of the oldest unfinished one; 0: none */
    size_t bytes;    /* their memory on the cluster thread */
    bool started;    /* one no longer waits for its SUBACK */
    bool has_slice;
};
struct exchange_replay {
    struct inbox_item item;
    uint64_t conn;
    enum exchange_replay_kind kind;
    struct buf topics; /* blobs */
    uint64_t seen;     /* a replay_serial that `status` now includes, or 0 */
    struct exchange_replay_status status;
};
struct exchange_replay *exchange_replay_create(uint64_t conn,
                                               enum exchange_replay_kind kind);

struct exchange_applied {
    struct inbox_item item;
    unsigned worker;
    uint64_t index;
    void *ctx; /* the worker's */
};

/* ---- answers and deliveries */
struct exchange_opened {
    struct inbox_item item;
    uint64_t index; /* of the log, at which the session began or went on */
    uint64_t conn, session;
    bool present, durable;
    bool guest; /* the registry does not know it yet */
    /* Not 0: it replaces this connection, which has not ended yet, and goes by
     * way of that connection's worker. */
    uint64_t predecessor;
    struct list link; /* that worker's */
    uint32_t expiry_s;
    struct buf text; /* filters of a present durable session */
    struct exchange_filter *filters;
    uint32_t count;
};

struct exchange_close {
    struct inbox_item item;
    uint64_t conn, session;
    uint8_t reason;
    char *cause; /* as in exchange_subscribe */
};

/* A client was connected to a node that is down. The worker publishes its
 * $SYS event in that node's place. */
struct exchange_lost {
    struct inbox_item item;
    uint64_t node;
    uint16_t port;
    uint8_t version;
    uint32_t client_id_len, username_len, address_len;
    uint8_t text[]; /* these three, one after the other */
};

enum exchange_delivery_kind {
    EXCHANGE_DELIVER,  /* durable delivery with seq */
    EXCHANGE_PUBREL,   /* send PUBREL for seq */
    EXCHANGE_PUBLISH,  /* log-path message for this worker's subscriptions */
    EXCHANGE_MEMBER,   /* to one group member (conn), entry 0 or to be acked */
    EXCHANGE_RETAINED, /* retained copy for (conn, filter) */
    EXCHANGE_REPLACED, /* the same, just before an update replaces it */
    /* A message of QoS >= 1 was not passed to this worker. The clean sessions
     * that missed it are the group member `conn`; or, without one, those that
     * subscribe to the topic of `message`; or, without one, any. */
    EXCHANGE_GAP,
    /* A group's delivery to (conn, session) timed out. `seq` is the entry of
     * `group`, or without a group the sequence number of a durable session. */
    EXCHANGE_REVOKE,
    /* Notices about the membership `job.member` of (conn, session). They have
     * no message, and `job` has only the epoch and the policy. Each follows all
     * earlier deliveries of that membership, but there may have been none.
     *
     * Answer with REPORT_RETURN for `job.epoch`, even without reservations,
     * unless that epoch has been returned already. */
    EXCHANGE_JOB_RECALL,
    EXCHANGE_JOB_POLICY, /* it has changed, also for the jobs that were sent */
    /* The membership has ended. Drop its reservations, and report those of a
     * durable session with COMMAND_ACK_REFUSED, which frees their numbers. */
    EXCHANGE_JOB_LEFT,
};
struct exchange_delivery {
    uint8_t kind;
    uint8_t qos; /* DELIVER, RETAINED: effective; MEMBER: granted */
    bool dup, retain;
    bool begun, initial;        /* DELIVER: see struct machine_delivery */
    bool retain_as_published;   /* MEMBER */
    bool publishes;             /* it also stands for a PUBLISH behind it */
    uint32_t subscription_id;   /* single one; more in subscription_ids */
    uint32_t *subscription_ids; /* owned, NULL when <= 1 */
    uint32_t subscription_id_count;
    /* DELIVER during a replay: it was published after the SUBSCRIBE; or it is
     * `initial`, and REPLAY_LOOKUP has sent a copy that replaces it. */
    bool later, sent_ahead;
    uint64_t conn, session;  /* session 0: whichever the connection has */
    uint64_t seq;            /* DELIVER, PUBREL: sequence; MEMBER: entry */
    uint64_t group;          /* MEMBER, and with a `job`: group id */
    struct message *message; /* owned reference */
    struct share_job job;    /* DELIVER, MEMBER, EXCHANGE_JOB_* */
};
struct exchange_deliveries {
    struct inbox_item item;
    _Atomic size_t *backlog; /* of the worker, in bytes: `bytes` less when it is
                                freed; NULL: nobody counts */
    size_t bytes;
    size_t count, cap;
    struct exchange_delivery *v;
};

/* ---- routes: what a publisher on this worker must know of others */
struct share_rotor { /* shared by the workers of a node, reference counted */
    _Atomic uint32_t refs;
    _Atomic uint32_t next;
};
struct share_room { /* one per member on this node, reference counted */
    _Atomic uint32_t refs;
    _Atomic bool full;        /* written by the member's worker */
    _Atomic bool busy;        /* the same: a job would have to wait */
    _Atomic bool counted;     /* its group wants to know these: */
    _Atomic uint32_t unacked; /* with the member; written by its worker */
    _Atomic uint32_t coming;  /* on the way from this node's other workers */
    _Atomic uint64_t teller;  /* the connection that writes it; 0: none yet */
};
enum exchange_route_kind {
    EXCHANGE_ROUTE_FILTER, /* filter: nodes, workers, durable as they are now */
    EXCHANGE_ROUTE_JOIN,   /* group member joined or changed */
    EXCHANGE_ROUTE_LEAVE,
    EXCHANGE_ROUTE_GROUP, /* group's durability or strategy changed */
};
struct exchange_route {
    uint8_t kind;
    bool durable;     /* FILTER: a durable session wants it at QoS >= 1. Groups:
                         the group is durable now; one that is not is forgotten
                         with its last member, a durable one when told that it is
                         durable no more */
    bool declared;    /* groups */
    bool leftover;    /* groups: only messages that take the log concern it */
    bool limited;     /* groups: paused, or with a rate or max_inflight */
    bool sink;        /* groups: a sink's or a stream's */
    bool stream;      /* groups: a stream's */
    uint8_t strategy; /* enum share_strategy */
    uint8_t priority; /* groups: the policy's */
    uint16_t prefetch; /* groups: the policy's */
    struct bytes key; /* groups: the policy's; view into text */
    struct bytes full; /* groups: $share/NAME/FILTER; view into text */
    uint64_t nodes;    /* other nodes that want it, by id bit */
    uint64_t workers;  /* workers of this node that want it, by bit */
    struct bytes filter; /* view into text */
    uint64_t group;      /* groups: id */
    uint64_t member;     /* id, rises with joining */
    uint64_t session;
    uint64_t node, conn;      /* member: where it is; node 0: offline */
    uint64_t identity, since; /* member: as in struct group_member */
    bool foreign;             /* member: the group's tenant does not admit it */
    uint8_t qos;
    bool retain_as_published;
    uint32_t subscription_id;
    struct share_rotor *rotor; /* a reference */
    struct share_room *room;   /* a reference; NULL for other nodes' members */
};
struct exchange_routes {
    struct inbox_item item;
    unsigned worker;
    uint64_t epoch; /* the cluster thread's */
    struct buf text;
    struct exchange_route *v;
    size_t count, cap;
};

struct exchange_nodes {
    struct inbox_item item;
    uint64_t self, live;  /* id; bits */
    uint64_t incarnation; /* own */
    uint32_t level;       /* the cluster's feature level */
    bool hears_leader, catching_up; /* see broker/replica/start_progress.h */
    size_t count;
    struct exchange_peer {
        uint64_t id, incarnation;
        char address[64];
    } * v;
};
struct exchange_node {
    struct inbox_item item;
    uint64_t node, incarnation;
};
struct exchange_mesh {
    struct inbox_item item;
    struct channel channel;
    uint64_t node, incarnation;
    uint32_t worker; /* the peer's worker number */
    struct buf rest;
};

/* ---- calls of POST /request; see broker/route/awaited.h */
struct exchange_awaited {
    struct inbox_item item;
    uint64_t nodes; /* that now wait for the key */
    size_t key_len; /* 0: forget all keys */
    uint8_t key[];
};
struct exchange_reply {
    struct inbox_item item;
    struct message *message; /* a reference */
    _Atomic size_t *backlog; /* drops by message_size() when it is freed */
};

/* ---- between workers */
/* What one worker gives another; each entry names the publisher (conn). The
 * receiver sends a credit back per entry, so that a publisher is never far
 * ahead of it.
 *
 *                           message  conn       group     member
 *   for all subscriptions   m        publisher  0         0
 *   for a group's member    m        publisher  group     member
 *   a run of packets        m        publisher  all ones  1: of 5.0
 *   a probe                 topic    publisher  below that  cost
 *   credit                  NULL     publisher  0         cost
 *   a lag notice            NULL     publisher  subscriber, and origin or 0 */
struct exchange_forward {
    struct inbox_item item;
    size_t count, cap;
    struct exchange_forwarded {
        struct message *message; /* a reference */
        uint64_t conn;
        uint64_t group, member;
        bool one_route; /* no other worker of this node gets the message */
    } * v;
};
struct exchange_socket {
    struct inbox_item item;
    int fd;
    unsigned listener;
    uint16_t port; /* the peer's */
    char address[64];
};

/* The answer to a question about rights that took its time (struct
 * session_question); ignored when its session does not wait for it any more. */
struct exchange_access {
    struct inbox_item item;
    uint64_t conn;
    uint32_t ticket;
    uint8_t reason;      /* 0, 0x18 (AUTH), or >= 0x80 */
    bool recheck;        /* as in the question */
    struct buf data;     /* of an enhanced authentication, for the client */
    struct buf username; /* of an enhanced authentication, on success */
    struct buf grant;    /* of a login: struct session_grant */
    uint32_t valid_s;
};

/* A function to run on the receiving thread; `owner` is the worker or the
 * replica there. Sent back to reply_to afterwards (type stays). */
struct exchange_call {
    struct inbox_item item;
    void (*fn)(void *owner, struct exchange_call *call);
    void (*done)(struct exchange_call *call); /* run by whoever gets it back */
    struct inbox *reply_to;
    void *arg;
};

/* Frees any of the above with what it owns (a descriptor in it is closed, if
 * >= 0; references are given up), whoever's turn that is; not EXCHANGE_CALL,
 * which is its maker's. Accepts NULL. */
void exchange_free(struct inbox_item *item);

/* Adds one delivery / route / forward, zeroed. */
struct exchange_delivery *
exchange_deliveries_add(struct exchange_deliveries *d);
struct exchange_route *exchange_routes_add(struct exchange_routes *r);
struct exchange_forwarded *exchange_forward_add(struct exchange_forward *f);

/* One reference for the caller. Any thread. */
struct share_rotor *share_rotor_create(void);
struct share_rotor *share_rotor_ref(struct share_rotor *r);
void share_rotor_unref(struct share_rotor *r); /* accepts NULL */
struct share_room *share_room_create(void);
struct share_room *share_room_ref(struct share_room *r);
void share_room_unref(struct share_room *r); /* accepts NULL */

#endif
