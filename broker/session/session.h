/* One client's protocol state, from CONNECT to DISCONNECT: input packets in,
 * output packets into the connection's outbox, commands and subscriptions to
 * the cluster thread. Knows no sockets.
 *
 * A session here lives as long as its connection; what outlives it is in the
 * machine (broker/state) on the cluster thread.
 * Owner: one worker.
 *
 * The headers in this folder are the public interface. The sub-folders are
 * layers: a file may include and call its own layer and those listed below it.
 *
 * dispatch/    entry points for the worker
 *   session.c        life cycle of a session, input loop, packet dispatch
 *   info.c           descriptions of sessions
 *   host.c           life cycle of the host, flush, tick
 *   host_inbox.c     items from other threads
 *   host_mesh.c      messages and acknowledgements from other nodes
 * publish/     inbound PUBLISH
 *   publish.c        decoding, checks, choice of the path
 *   durable.c        the path through the log
 *   transient.h      the path that bypasses the log
 *   publishing.c     steps that these three share
 *   gate.c           packets that wait for the client's earlier subscriptions
 *   line.c           transient messages that wait for earlier stored ones
 *   queued.c         the copy of a message that waits in either
 *   delayed.c        schedules of delayed messages
 * control/     connections and subscriptions
 *   connect.c        CONNECT, OPEN and CLOSED
 *   connack.c        the result of OPEN, CONNACK
 *   authenticate.c   authentication, AUTH
 *   owner.c          a CONNECT with the client id of another user's session
 *   revocation.c     ends connections whose login or subscription is revoked
 *   subscribe.c      SUBSCRIBE, UNSUBSCRIBE
 *   subscribe_request.c  decodes and authorizes those
 *   stream.c         subscriptions of streams
 *   retained_lookup.c a SUBSCRIBE that reads one retained message
 *   apart.c          clients of a node without quorum
 *   startup.c        logins that wait until the node has caught up
 *   succession.c     the order of a will and of a takeover
 *   disconnects.c    records how connections ended
 *   system.c         $SYS messages and client events
 * flow/        messages in flight, and flow control
 *   delivery.c       encoding, fan-out
 *   run.c            bursts of QoS 0 messages, copied as they arrived
 *   shared.c         delivery to shared groups
 *   joining.c        a group's messages that wait for a new member's SUBACK
 *   forward.c        messages for the other workers of this node
 *   window.c         outbound window and its queue
 *   resend.c         resend_interval, for MQTT 3 clients
 *   jobs.c           the window and the reservations of shared groups' jobs
 *   job_list.c       one list of reservations for each membership
 *   job_report.c     PACE, RETURN, TIMED_OUT and RIGHTS for the state machine
 *   job_skip.c       jobs that a consumer never acknowledges
 *   job_tick.c       the periodic check: time-outs, silence, stalls
 *   returns.c        acknowledgements from subscribers, COMMAND_ACK
 *   acks.c           acknowledgements to publishers, in order; PUBREL
 *   batch.c          commands for the log, and their results
 *   ticket.c         mesh frames that await an acknowledgement
 *   publisher.c      life cycle of a publisher's state
 *   backpressure.c   pauses publishers for subscribers that lag
 *   overflow.c       limits of a subscriber's queue
 *   replay.c         retained messages for new subscriptions
 *   handback.c       revoked and unsent deliveries of shared groups
 * pacing/      how much a client may have in flight, and for how long
 *   window_control.c the size of the outbound window
 *   window_batch.c   its size for a consumer that flushes on a timer
 *   job_window.c     the size of the job window
 *   job_client.c     consumers that may stop reading during a job
 *   job_clock.c      time-outs of sent jobs, $job/extend
 * core/        shared state, and services that route no message
 *   session_state.c  struct session; finding and ending a session
 *   host_state.c     struct host_state
 *   publication.c    struct publication
 *   hold.c           pauses and resumes input
 *   sequencer.c      the queues of gate.c and line.c
 *   reply.c          control packets, reason strings
 *   rights.c         authorization and its cache
 *   group_rights.c   rules that bar a client from a shared group
 *   recheck.c        authorizes a cached permission again
 *   watch.c          notes which subscriptions receive, for revocation.c
 *   hooks.c          plugin hooks
 *   mount.c          mount points, topic limits
 *   memory.c         admission when memory is short
 *   audit.c          log lines for refusals
 * containers/  data structures that know no session: the outbox and its
 *              ledger, in-flight ids, pending topics, topic aliases, rates,
 *              frames that wait for a link, lag notices */
#ifndef BROKER_SESSION_SESSION_H
#define BROKER_SESSION_SESSION_H

#include "base/hashmap.h"
#include "base/rand.h"
#include "broker/limits/guesses.h"
#include "broker/mesh/mesh.h"
#include "broker/mqtt/packet.h"
#include "broker/route/exchange.h"
#include "broker/route/router.h"
#include "broker/session/containers/outbox.h"
#include "broker/session/options.h"

struct dictionary;
struct session;
struct system_state;

/* Who a client is, as far as rights go. */
struct session_identity {
    struct bytes client_id, username, peer;
    struct bytes grant; /* as authenticate() gave it */
    struct bytes rules; /* see session_request.rules */
    struct bytes certificate_name;
    const char *psk_login; /* see session_peer */
    unsigned listener;
    bool anonymous; /* only allow_anonymous has admitted it */
};
enum session_action {
    SESSION_ACTION_PUBLISH,
    SESSION_ACTION_SUBSCRIBE, /* filter without $share prefix */
    SESSION_ACTION_DELIVER,
};
/* Topics are as others see them: the mount point stands before them, prefixes
 * ($share/…, $delayed/…) are taken off. */
struct session_request {
    enum session_action action;
    struct bytes topic;
    /* Not NULL, for a SUBSCRIBE without a topic: asks for the rules that limit
     * the client's deliveries. They are appended, or come as the reply's data,
     * and have SESSION_NO_RULES_SIZE bytes if there are none. The repeated
     * request appends nothing. */
    struct buf *rules;
    uint8_t qos;
    bool retain;
    bool due; /* it was allowed when it came in, and goes out now */
    bool shared; /* SUBSCRIBE: it takes messages away from a group's members */
};
#define SESSION_NO_RULES_SIZE 1u
/* What comes with a login, for as long as the connection lives. */
struct session_grant {
    struct buf text;  /* access's own */
    uint32_t valid_s; /* the connection ends after that; 0: never */
    struct buf username; /* replaces CONNECT's, unless it is empty */
};
struct session_credentials {
    bool has_username, has_password;
    bool proved; /* the transport proved the user name (certificate, PSK):
                    no password is asked for */
    struct bytes password;
    struct session_grant *grant; /* is filled in when the answer is 0 */
};
/* Where a late answer goes: an exchange_access with these. */
struct session_question {
    struct inbox *inbox; /* of the session's worker */
    uint64_t conn;
    uint32_t ticket; /* of the session, rises */
    bool recheck;    /* the request is not repeated: the reply has the result */
};
#define SESSION_ACCESS_LATER    0x01u /* exchange_access will come */
#define SESSION_ACCESS_CONTINUE 0x18u /* AUTH 0x18 with data goes out */
enum session_decision {
    SESSION_DENY,
    SESSION_ALLOW,
    SESSION_LATER, /* exchange_access will come: ask again then */
};
/* One step of an enhanced authentication (§4.12). */
struct session_step {
    struct bytes method, data; /* from the client */
    void **state;              /* the exchange's; NULL before the first step */
    struct buf *reply;         /* data for the client is appended */
    struct buf *username;      /* set on success: who the client is; empty:
                                  CONNECT's */
    struct buf *grant;         /* as session_grant.text; may be NULL */
};
/* A message as its publisher wrote it, for hooks. */
struct session_message {
    struct bytes topic, payload, properties;
    uint8_t qos;
    bool retain;
};
/* What plugins want to see of a listener's clients. */
enum session_hook {
    SESSION_HOOK_PUBLISH,
    SESSION_HOOK_PUBLISHED,
    SESSION_HOOK_FILTER,
    SESSION_HOOK_WELCOME,
    SESSION_HOOK_DELIVER,
};
/* What a user name is worth on a listener, unless the transport or an enhanced
 * authentication has proved it. */
enum session_names {
    SESSION_NAMES_LABELS,    /* no listener of this node checks names */
    SESSION_NAMES_UNCHECKED, /* another one does */
    SESSION_NAMES_IGNORED,   /* with the same rules: it counts as anonymous */
    SESSION_NAMES_CHECKED,   /* a plugin checks it */
};
enum session_event { SESSION_EVENT_CONNECTED, SESSION_EVENT_DISCONNECTED };
/* The one right-to-act decision (broker/auth/access.c); asked at entry and at each
 * late delivery. Any thread. */
struct session_access {
    /* 0, SESSION_ACCESS_LATER, or a CONNACK reason code >= 0x80. */
    uint8_t (*authenticate)(void *ctx, const struct session_identity *who,
                            const struct session_credentials *credentials,
                            const struct session_question *question);
    /* 0, SESSION_ACCESS_CONTINUE, SESSION_ACCESS_LATER (the exchange_access
     * holds what the step would have returned), or >= 0x80 (0x8C: no such
     * method). On 0 and >= 0x80, and by exchange_end(), the state is gone. */
    uint8_t (*exchange)(void *ctx, const struct session_identity *who,
                        const struct session_step *step,
                        const struct session_question *question);
    void (*exchange_end)(void *ctx, void *state);
    /* No client waits for the pending authenticate() of `conn`, which may then
     * be answered as busy without a check. May be NULL. */
    void (*abandon)(void *ctx, uint64_t conn);
    /* `question` NULL: the answer cannot wait, what is not known is denied. A
     * SUBSCRIBE then gets SESSION_LATER if a source that may overrule the
     * delivery rules would have to be waited for. */
    enum session_decision (*allow)(void *ctx,
                                   const struct session_identity *who,
                                   const struct session_request *request,
                                   const struct session_question *question);
    /* True if a rule with a group's prefix refuses this shared subscription,
     * given in its whole form. NULL: false. */
    bool (*bars)(void *ctx, const struct session_identity *who,
                 struct bytes subscription, uint8_t qos);
    /* True for a superuser, or if an allow rule names this shared subscription.
     * NULL: false. */
    bool (*invites)(void *ctx, const struct session_identity *who,
                    struct bytes subscription, uint8_t qos);
    /* NULL: SESSION_NAMES_LABELS. */
    enum session_names (*names)(void *ctx, unsigned listener);
    /* False: every such request of that listener's clients is allowed, allow()
     * need not be called. */
    bool (*decides)(void *ctx, unsigned listener, enum session_action action);
    /* True: a source of that listener authorizes SUBSCRIBE and is not asked on
     * delivery, so a subscription is a permission in itself. NULL: false. */
    bool (*trusts_subscriptions)(void *ctx, unsigned listener);
    /* True: such a source has rules; see session_request.rules. NULL: false. */
    bool (*has_delivery_rules)(void *ctx, unsigned listener);
    /* Do who->rules deny this, whatever other sources say? */
    bool (*rules_deny)(const struct session_identity *who,
                       const struct session_request *request);
    /* Shared by all workers until the next reload; see control/revocation.c.
     * May be NULL. */
    struct dictionary *revoked;
    /* Has a reload withdrawn the client's login? NULL: false. */
    bool (*is_revoked)(void *ctx, const struct session_identity *who);
    /* After how long that listener's cached results are checked again: at least
     * a second, or 0 for never. NULL: 0. */
    uint32_t (*recheck_ms)(void *ctx, unsigned listener);
    /* True for the private listener of the node's bridges. NULL: false. */
    bool (*is_bridge)(void *ctx, unsigned listener);
    /* True if that listener's logins or rules are replicated data. NULL:
     * false. */
    bool (*uses_database)(void *ctx, unsigned listener);
    /* Does this grant show that the user database checked the login? NULL:
     * false. */
    bool (*is_database_login)(struct bytes grant);
    /* The same for a password file. */
    bool (*is_file_login)(struct bytes grant);
    /* A session came or ended; may be NULL. */
    void (*event)(void *ctx, const struct session_identity *who,
                  enum session_event event, uint8_t reason);
    /* Bits by enum session_hook; NULL: none. The functions below are called for
     * those only. */
    uint8_t (*hooks)(void *ctx, unsigned listener);
    /* May change it: the views then point into `parts` (topic, payload,
     * properties). False: refused. */
    bool (*publish)(void *ctx, const struct session_identity *who,
                    struct session_message *m, struct buf *parts);
    void (*published)(void *ctx, const struct session_identity *who,
                      const struct session_message *m);
    /* False: it does not go out to this client. */
    bool (*deliver)(void *ctx, const struct session_identity *who,
                    const struct session_message *m);
    /* May change the filter, which then points into `part`. */
    void (*filter)(void *ctx, const struct session_identity *who, bool remove,
                   struct bytes *filter, struct buf *part);
    /* Appends what the client is to be subscribed to (SUBSCRIBE's payload). */
    void (*welcome)(void *ctx, const struct session_identity *who,
                    struct buf *filters);
    void *ctx;
};

/* The node's memory use, relative to memory_limit. */
enum session_memory {
    SESSION_MEMORY_AMPLE,
    SESSION_MEMORY_TIGHT,     /* near the limit */
    SESSION_MEMORY_EXHAUSTED, /* at or above it */
};

/* What the sessions of one worker share. Made by the worker (broker/net). */
struct session_host {
    unsigned worker;
    unsigned workers; /* on this node */
    struct router *router;
    struct mesh *mesh;                           /* NULL on a cluster of one */
    struct inbox *cluster;                       /* the cluster thread */
    struct inbox *inboxes[EXCHANGE_WORKERS_MAX]; /* of all workers */
    struct outbox_pool pool;
    struct session_limits limits;
    const struct session_listener *listeners; /* by index, see session_peer */
    struct session_access access;
    struct guesses *guesses;            /* of the node */
    struct redirects *redirects;        /* of the node; may be NULL */
    struct user_connections *users;     /* of the node; may be NULL */
    uint32_t access_generation;         /* raised when rights may have changed:
                                           decisions are cached per session */
    const _Atomic uint64_t *lease;      /* cluster_lease() */
    const _Atomic bool *paused;         /* cluster_paused(); may be NULL */
    const _Atomic int64_t *time_offset; /* cluster_time_offset() */
    const _Atomic uint64_t *retained_count; /* of the machine, approximate */
    bool alone;                             /* cluster of one */
    uint64_t self_node, live;               /* from exchange_nodes */
    uint64_t incarnation; /* the last that opened, EXCHANGE_INCARNATION */
    uint32_t level;       /* the feature level that this node has applied */
    enum session_memory memory;
    bool starting; /* the node has never caught up; see control/startup.h */
    struct rand rand;
    uint64_t now_ms;       /* CLOCK_BOOTTIME at the start of the turn */
    struct u64map by_conn; /* conn -> struct session * */
    uint64_t applied;      /* log index this worker has seen applied */
    uint64_t messages;     /* received and sent, up to the last flush */

    /* being gathered in this turn; session_host_flush() posts them */
    struct exchange_batch *batch;
    unsigned batches_in_flight;
    uint32_t acks_weight;  /* of those not yet posted; see returns.c */
    uint32_t ack_delay_ms; /* how long they may wait for a publish's commit */
    uint64_t acks_due_ms;  /* not 0: call session_host_flush() then */
    uint64_t jobs_due_ms;  /* the same */
    struct exchange_forward *forwards[EXCHANGE_WORKERS_MAX];
    uint64_t batch_bytes_in_flight; /* admission: see batch_full() */

    /* A publisher or a will waits with a deadline: call session_host_flush() at
     * least every SESSION_PAUSE_CHECK_MS. */
    bool pausing;

    /* the connection's side (net); called by sessions */
    void (*close)(void *connection, uint8_t reason); /* after the flush */
    /* Feeds what the socket holds already (bounded). `parting`: it is only
     * searched for a DISCONNECT, and no rate holds it back. */
    void (*drain)(void *connection, bool parting);
    void (*hold)(void *connection);   /* stop reading */
    void (*resume)(void *connection); /* read on; input kept is fed again, but
                                         not from within this call */
    void *publish_state;              /* private to broker/session */
    struct system_state *system;      /* the same */
};

#define SESSION_PAUSE_CHECK_MS 10u
/* A node's session_host.ack_delay_ms. */
#define SESSION_ACK_DELAY_MS 20u

void session_host_init(struct session_host *h);
void session_host_close(struct session_host *h);
/* End of the gather: posts batches and forwards. Before outboxes are flushed
 * for deliveries; acknowledgements that waited on nothing are in outboxes. */
void session_host_flush(struct session_host *h);
/* Whether the next session_host_flush() has work, so that the worker must not
 * sleep. */
bool session_host_has_work(const struct session_host *h);
/* After outboxes are flushed: while the node is over pool.ledger.limit,
 * disconnects the subscribers with the largest backlogs. */
void session_host_shed(struct session_host *h);
/* An item arrived in the worker's inbox that is the sessions' business (all
 * EXCHANGE_* but SOCKET, MESH, CALL). Takes it. */
void session_host_receive(struct session_host *h, struct inbox_item *item);
/* Mesh callbacks (mesh_events with ctx = host). */
bool session_mesh_received(void *host, struct message *m, uint64_t group,
                           uint64_t member, uint64_t after);
void session_mesh_acked(void *host, uint64_t ticket);
void session_mesh_lost(void *host, struct message *m, uint64_t group,
                       uint64_t member, bool sent);
void session_mesh_room(void *host);
void session_mesh_lag(void *host, const struct lag_notice *notice);
/* Asks up to `max` clients to go on at another server; not those on unix
 * sockets, which have no other. Returns how many it asked. */
size_t session_host_evict(struct session_host *h, size_t max);
/* Before a shutdown: sends no more deliveries of shared groups. Call it in each
 * iteration; true when those in flight have been acknowledged. */
bool session_host_drain(struct session_host *h);
/* About once a second: fences, expiry of queued messages, stalled holds. */
void session_host_tick(struct session_host *h);

/* ---- life of one session, called by the connection */
struct session_peer {
    void *connection;
    uint64_t conn; /* EXCHANGE_CONN() */
    struct outbox *out;
    unsigned listener;
    const char *listener_name; /* "tcp:default" */
    const char *address;       /* text, without port */
    const char *username;      /* proved by the transport; NULL: none */
    const char *certificate_name; /* verified common name; NULL: none */
    const char *psk_login;        /* for is_revoked(); NULL: none */
    uint16_t port;
};
struct session *session_create(struct session_host *h,
                               const struct session_peer *peer);

enum session_verdict {
    SESSION_MORE,  /* all complete packets are consumed */
    SESSION_HOLD,  /* hold() was called: rest stays with the connection */
    SESSION_CLOSE, /* close after flushing the outbox */
};
/* Consumes complete packets from the front of p[0..len); *used says how many
 * bytes. Called with whatever a read brought (kept leftovers first). The
 * packet size limit is judged from the fixed header: *need is the size of the
 * incomplete packet at the end, when known (0: unknown). */
enum session_verdict session_input(struct session *s, const uint8_t *p,
                                   size_t len, size_t *used, size_t *need);
/* Room appeared in the outbox after a flush (it had been over the limit). */
void session_writable(struct session *s);
/* It is settled who the client is, or that it does not come in. */
bool session_is_let_in(const struct session *s);
/* Bytes that are kept of its CONNECT until then. */
size_t session_stranger_bytes(const struct session *s);
/* True while it waits for the check of the credentials in its CONNECT. */
bool session_awaits_login(const struct session *s);
/* The client is gone, so that check may be skipped. The session still takes the
 * result: a check that has begun counts towards the failed-login limits. Does
 * nothing unless session_awaits_login(). */
void session_abandon_login(struct session *s);
/* Milliseconds within which the next packet must arrive (keep alive 1.5x, or
 * the connect timeout); 0: no limit. */
uint64_t session_idle_limit_ms(const struct session *s);
/* The keep alive or connect timeout passed: DISCONNECT 0x8D goes to the outbox;
 * the connection closes after the flush. */
void session_idle_expired(struct session *s);
/* `start` is the beginning of the next packet, whose rest waits for memory. If
 * it is a payment, its time-out is postponed. Call it when the wait begins, and
 * once a second from then on. It may call hold(). */
void session_note_unread(struct session *s, struct bytes start);
/* If that packet can be refused without its payload, and without closing the
 * connection, returns the number of bytes before the payload. Otherwise 0. */
size_t session_skippable_head(const struct session *s, struct bytes start);
/* Refuses it, once the caller has read and discarded the payload. `head` is
 * those bytes. Unless *is_used is set, call it again after resume(). */
enum session_verdict session_input_skipped(struct session *s, struct bytes head,
                                           bool *is_used);
/* The client has gone, but its messages wait or are paused. If this returns
 * true, hold() was called: keep the connection, and ask again after resume().
 */
bool session_postpones_end(struct session *s);
/* The connection is ended right after this: what the client has sent counts,
 * above all a DISCONNECT, which takes its will back [MQTT-3.14.4-3]. From a
 * packet on that would have to wait, only that is looked for, and nothing is
 * read beyond client_bytes_rate. Not from within a session's call. */
void session_hear_out(struct session *s);
/* Server-side close wanted (shutdown, kick): DISCONNECT with reason. */
void session_disconnect(struct session *s, uint8_t reason);
/* The transport is gone: releases everything; frees the session. */
void session_destroy(struct session *s);

/* ---- for the API (on the worker, by exchange_call) */
/* As if the client had asked, but that it is not told, and that its right to
 * subscribe is not asked for (deliveries are judged). A connected session. The
 * granted QoS, or >= 0x80; in force when session_info says that it asks for
 * nothing more. */
uint8_t session_subscribe(struct session *s, const struct packet_filter *f);
/* 0, 0x11 (there was none) or >= 0x80. */
uint8_t session_unsubscribe(struct session *s, struct bytes filter);

struct session_info {
    uint64_t session, conn;
    struct bytes client_id;
    const char *listener_name;
    const char *address; /* of the peer */
    uint8_t version;     /* enum mqtt_version; 0 before CONNECT */
    bool connected, durable;
    bool asking; /* a SUBSCRIBE or UNSUBSCRIBE is under way */
    uint32_t inflight, inflight_max, queued, queued_max, awaiting_release;
    /* Jobs of shared groups, which `inflight` includes: sent and neither
     * acknowledged nor timed out; reserved but unsent; and their window. */
    uint32_t jobs_held, jobs_reserved, jobs_window;
    /* For how long it has held jobs, or let them time out, since it last
     * acknowledged or extended one; at least job_clock_skipped_ms(). */
    uint64_t jobs_silent_ms;
    uint32_t subscriptions;
    uint64_t received_bytes, received_packets, received_messages;
    uint64_t sent_bytes, sent_packets, sent_messages;
    uint64_t dropped_queue_full, dropped_expired, dropped_too_large;
};
void session_info(const struct session *s, struct session_info *out);
/* The topic of an alias that the client, or else this node, has assigned. Empty
 * if there is none. The view lasts until the session's next packet. */
struct bytes session_alias_topic(const struct session *s, bool from_client,
                                 uint16_t alias);
/* Calls `fn` for each client that holds jobs and has been silent for at least
 * `min_ms`. It looks only at clients that have had a job in the last second. */
void session_host_each_silent(const struct session_host *h, uint64_t min_ms,
                              void (*fn)(void *ctx,
                                         const struct session_info *info),
                              void *ctx);
/* For how long, in milliseconds, calls have found the client's window full of
 * messages other than jobs, with none acknowledged in between. */
uint64_t session_watch_window(struct session *s);
/* For how long, in milliseconds, such a message has been outside the window
 * because the client has acknowledged only later ones. 0 if there is none. */
uint64_t session_skipped_ms(const struct session *s);
/* Visits its subscriptions but the first `skip`, until `fn` returns false. */
void session_subscriptions(const struct session *s, uint64_t skip,
                           bool (*fn)(void *ctx,
                                      const struct exchange_filter *f),
                           void *ctx);

#endif
