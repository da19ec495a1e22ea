/* Private to broker/session: the parts of one session and of what the sessions
 * of a worker share.
 *
 *   session.c    life, input loop, dispatch, errors
 *   connect.c    CONNECT: checks, identity, OPEN, the end
 *   connack.c    the answer of the registry, CONNACK
 *   authenticate.c  who the client is: at once, late, or step by step; AUTH
 *   rights.c     what the client may do, asked and remembered
 *   reply.c      small packets, sentences for errors
 *   mount.c      the listener's mount point before the client's topics
 *   publish.c    inbound PUBLISH: checks, path, transient routing
 *   run.c        runs of QoS 0 PUBLISHes, passed on as they came
 *   acks.c       inbound acknowledgements in order, QoS 2 ids, PUBREL
 *   delivery.c   encode, fan-out
 *   window.c     outbound window and what waits behind it
 *   returns.c    PUBACK, PUBREC, PUBCOMP of the client; COMMAND_ACK
 *   shared.c     members of groups
 *   subscribe.c  SUBSCRIBE, UNSUBSCRIBE
 *   batch.c      commands for the log, held publishers
 *   forward.c    messages for the other workers of this node, and their flow
 *   host.c       items from other threads, mesh, tick
 *   apart.c      who stays when the node is out of touch with the quorum
 *
 * flow/ has the flow control towards subscribers. Its files and the rest have
 * headers of their own. Owner: the worker. */
#ifndef BROKER_SESSION_INTERNAL_H
#define BROKER_SESSION_INTERNAL_H

#include "base/counter.h"
#include "base/error.h"
#include "base/list.h"
#include "base/wheel.h"
#include "broker/mqtt/message.h"
#include "broker/mqtt/topic.h"
#include "broker/session/alias.h"
#include "broker/session/alias_out.h"
#include "broker/session/apart.h"
#include "broker/session/inflight.h"
#include "broker/session/pending.h"
#include "broker/session/rate.h"
#include "broker/session/recent.h"
#include "broker/session/session.h"
#include "broker/state/ground/command.h"

#include <assert.h>

#define SESSION_NODE_BIT(id) (UINT64_C(1) << ((id)&63u))

/* Publishers that need the log are held while this much is proposed. */
#define BATCH_BYTES_MAX (4u << 20)
/* A batch is posted before the end of the gather at this size. */
#define BATCH_BYTES_POST (256u << 10)
/* With this many on their way the next one gathers until one is back: in a
 * cluster each wakes up every node several times. */
#define BATCHES_GATHER 8u
/* A publisher of 3.x, which knows no Receive Maximum, is held at this many
 * messages that we have not acknowledged. */
#define ACKS_UNSENT_MAX 16384u
/* SUBSCRIBE and UNSUBSCRIBE packets under way: a client, and after it every
 * client of the worker, is held when what they cost is more than this. */
#define REQUESTS_BYTES_MAX      (256u << 10)
#define HOST_REQUESTS_BYTES_MAX (16u << 20)
/* Acknowledgement ranges after which they are proposed though an earlier
 * command is under way. */
#define RETURNS_RANGES_MAX 1000u
/* Clients held for their rate are looked at so often. */
#define RATE_LOOK_MS 50u

/* What every message passes: a call costs as much as what it does. */
#define INLINED static inline __attribute__((always_inline))

enum session_state {
    SESSION_NEW,            /* waits for CONNECT */
    SESSION_AUTHENTICATING, /* CONNECT came; who it is from is not settled */
    SESSION_OPENING,        /* OPEN is on its way */
    SESSION_CONNECTED,      /* CONNACK 0x00 was sent */
    SESSION_PARTING,        /* within session_hear_out(): DISCONNECT only */
    SESSION_CLOSING,        /* nothing more is read or sent */
};

/* Why a session's input is held. */
enum session_hold {
    HOLD_NONE,
    HOLD_OPEN,     /* the registry has not answered */
    HOLD_LEASE,    /* this node has no lease */
    HOLD_LOG,      /* too much is proposed */
    HOLD_MESH,     /* a link is full */
    HOLD_SLOW,     /* a receiver on this worker does not read */
    HOLD_FORWARD,  /* other workers have much of it, or lag */
    HOLD_ORDER,    /* its next packet would overtake an earlier message */
    HOLD_ACKS,     /* too many messages not acknowledged by us */
    HOLD_REQUESTS, /* too many SUBSCRIBEs under way */
    HOLD_ACCESS,   /* a question about its rights is not answered */
    HOLD_RATE,     /* it sends more than it may */
    HOLD_COUNT,
};

/* What a packet handler answers; below 0: minus a reason code. */
enum session_taken {
    TAKEN,
    TAKEN_HOLD,  /* consumed; then the session is held */
    TAKEN_NOT,   /* held: the packet comes again */
    TAKEN_CLOSE, /* consumed; close without another word */
};

/* ---- a session */

/* A message for one receiver that waits for room in its window. */
struct window_item {
    struct message *message; /* a reference */
    uint64_t seq;            /* DURABLE */
    uint64_t group, entry;   /* SHARED */
    uint32_t *ids;           /* subscription ids, owned, when > 1 */
    uint32_t id;             /* the one, or 0 */
    uint32_t id_count;
    uint8_t kind; /* enum inflight_kind */
    uint8_t qos;
    bool retain, dup;
    bool replayed; /* a retained message for a new subscription */
};

struct window_queue {
    struct window_item *v;
    uint32_t cap, head, count; /* ring */
    uint32_t live, replayed;   /* of count; the rest are live at QoS 0 */
    uint64_t bytes, replay_bytes, qos0_bytes; /* of these three */
    uint64_t purge_ms; /* not before this */
};

/* One acknowledgement that we owe, in the order of the PUBLISHes. */
struct ack_slot {
    uint32_t hash;  /* of the topic */
    uint32_t waits; /* for so many answers */
    uint16_t id;    /* packet id */
    uint8_t reason;
    uint8_t type : 4; /* PACKET_PUBACK, PACKET_PUBREC */
    uint8_t path : 4; /* enum pending_path; PENDING_PATHS: none */
};

/* A publisher waits for a subscriber that lags: see backpressure.h. */
struct pause {
    uint64_t subscriber; /* its conn; 0: none */
    uint64_t until_ms;
    bool exclusive;
};

#define ROUTE_ENTRIES 4u

/* What a session needs once it has published. */
struct publisher {
    /* the last plain topic, decided: rights at once, the route when the topic
     * comes a second time (random topics would only cost). Empty for clients
     * behind a mount point. */
    struct buf topic;
    uint8_t decided, allowed; /* by QoS and RETAIN: rights_bit() */
    bool routed;
    uint32_t access_generation;
    uint64_t route_generation;
    struct router_match route;
    struct router_entry *entries[ROUTE_ENTRIES]; /* of route */

    /* acknowledgements owed: ring of slots head..tail-1, cap a power of two */
    struct ack_slot *slots;
    uint32_t slot_cap, head, tail;
    uint32_t pubacks;         /* slots that wait for a PUBACK */
    struct inflight incoming; /* QoS 2 ids */
    struct alias_table *aliases;
    struct pending pending;
    /* Of the last log-path publish applied, or of the last OPEN on this worker
     * when the first PUBLISH came: other nodes hold what goes past the log
     * until they are as far. */
    uint64_t log_index;
    uint64_t messages;       /* received */
    uint64_t forwarded;      /* bytes with other workers */
    uint64_t hold_until_ms;  /* HOLD_LEASE */
    struct pause pause;      /* HOLD_SLOW */
    const void *last_filter; /* that a message matched; only compared */
    bool several_filters;
    bool one_route; /* its route leads to one filter on one worker */
};

/* What a session needs once it was sent a message of QoS >= 1. */
struct receiver {
    struct inflight outgoing;
    uint64_t unacked_bytes; /* payloads under way */
    uint64_t sent_seq; /* of the machine's deliveries, the last that was sent */
    uint64_t round_ms; /* these three: see window_size.h */
    uint32_t round_acks;
    uint16_t window_initial;
    uint16_t revoked; /* entries of outgoing that `unacked` leaves out */
    /* acknowledged sequence numbers not yet in a command */
    struct returns_range {
        struct list link; /* in host_state.returning */
        struct session *session;
        uint64_t first, count; /* count 0: none */
        uint8_t kind;          /* enum command_ack_kind */
    } returns;
};

/* What CONNECT said, until CONNACK. */
struct connecting {
    uint64_t deadline_ms; /* boot_ms until which others may answer */
    uint32_t expiry_asked;
    bool keep_alive_set;
    bool id_assigned;
    bool wants_response_info;
    bool anonymous;
    bool will_asked;   /* the answer that is awaited is on the will */
    struct buf packet; /* body of CONNECT, while others are asked */
};

/* An enhanced authentication (§4.12): made by a CONNECT with a method, there
 * as long as the connection, for it may be repeated. */
struct authentication {
    struct buf method;
    struct buf reply;    /* for the client, with the next AUTH or CONNACK */
    struct buf username; /* that the exchange found */
    void *state;         /* the exchange's */
    uint32_t ticket;     /* of the step under way elsewhere; 0: none */
    bool again;          /* of a connected client, not finished */
};

/* What the machine publishes if the connection just ends. */
struct kept_will {
    uint32_t access_generation; /* it was allowed then */
    uint8_t qos;
    bool retain;
    uint16_t topic_len;
    uint8_t topic[];
};

/* Decisions on deliveries: of the topics that came last, by hash. */
#define RIGHTS_KNOWN 8u
struct rights_known {
    struct buf topic;
    uint32_t hash;
    uint8_t decided, allowed; /* rights_bit() */
};
struct rights_cache {
    uint32_t generation;
    struct rights_known known[RIGHTS_KNOWN];
};

/* What few sessions need. */
struct session_extra {
    struct authentication *auth;
    struct kept_will *will;
    struct rights_cache *deliver;
    struct alias_out *aliases; /* that we give; made at the first use */
    uint8_t *mount;            /* before all its topics, mount_len bytes */
    char *proved;              /* user name, by the transport */
    struct share_room **rooms; /* references, room_count */
    uint32_t dropped_queue_full, dropped_expired, dropped_too_large;
    struct lag *lag;
    struct replays *replays;
    uint32_t *reserve; /* the count of memory.h that includes it, or NULL */
    const char
        *cause;      /* why it ends, if the reason code does not say; static */
    bool overflowed; /* it was disconnected for its backlog */
    uint16_t mount_len;
    uint16_t alias_out_max; /* 0: none are given */
    uint32_t ticket;        /* HOLD_ACCESS: of the question */
    struct buf grant;       /* of access */
    struct wheel_item end;  /* host_state.ends, unless due is 0 */
    struct rate rate;       /* of its messages */
    /* on the filters of the SUBSCRIBE that is held, as far as decided */
    struct buf decisions;
    uint32_t decisions_generation;
};

/* How PUBLISH is encoded for it: a number to find what was encoded alike, or
 * its own. */
#define FORM_V3  0u
#define FORM_V5  6u
#define FORM_OWN 12u

struct session {
    /* what a fan-out touches */
    struct outbox *out;
    uint64_t id; /* registry; 0: none */
    uint64_t sent_messages, sent_bytes;
    uint32_t packet_max; /* what the client takes */
    uint32_t mark;       /* publication that touched it last */
    uint32_t mark_at;
    uint8_t state;   /* enum session_state */
    bool plain;      /* connected, and takes what it subscribed to as it is: no
                        right is to be asked, form is not FORM_OWN */
    uint8_t form;    /* FORM_… */
    bool lost : 1;   /* the connection ended without a DISCONNECT */
    bool lagging : 1;  /* see backpressure.h */
    bool in_order : 1; /* QoS 0 queues too, behind retained messages */
    uint16_t window; /* QoS >= 1 messages under way at most */
    uint16_t next_id;
    uint32_t unacked; /* under way */

    struct session_host *host;
    void *connection;
    uint64_t conn;
    struct receiver *receiver;
    struct window_queue *waiting;
    struct publisher *publisher;
    struct session_extra *extra;
    struct connecting *connecting;
    struct router_subscriber subscriptions;
    struct list hold_link;
    uint8_t *identity; /* client id, then user name */
    uint16_t client_id_len, username_len;
    uint16_t keep_alive; /* s, in force */
    uint16_t port;
    uint32_t expiry_s;   /* of the session, as CONNECT left it */
    uint32_t requested;  /* bytes of SUBSCRIBE and UNSUBSCRIBE under way */
    uint16_t room_count; /* of groups it is a member of: extra->rooms */
    uint8_t hold;        /* enum session_hold */
    uint8_t reason;      /* why it ends, for the registry */
    bool room_full;      /* as told in rooms */
    bool rooms_counted;  /* a room wants to know what is unacknowledged */
    bool opened;         /* the registry knows the connection */
    bool discard_will, expiry_set;
    uint16_t alias_max, receive_max; /* as announced */
    uint16_t window_max;             /* see window_size.h */
    uint16_t client_receive_max;
    uint16_t listener;
    uint8_t version; /* enum mqtt_version; 0 before CONNECT */
    bool durable, bound, apart, stayed; /* from the second on: see apart.h */
    uint8_t qos_max;                    /* as announced */
    bool retain_available;
    bool quiet;       /* it wants no reason strings */
    bool bridge;      /* of Mosquitto, by its protocol level */
    bool expiry_none; /* CONNECT asked for no session beyond the connection */
    uint8_t decides;  /* bits by enum session_action: access decides; from
                         SESSION_HOOKS on by enum session_hook: plugins look */
    const char *listener_name;
    uint64_t received_bytes, received_packets;
    uint64_t sent_packets; /* other than PUBLISH */
    char address[];        /* of the peer */
};

static inline struct bytes session_client_id(const struct session *s)
{
    return bytes_of(s->identity, s->client_id_len);
}

static inline struct bytes session_username(const struct session *s)
{
    return bytes_of(s->identity + s->client_id_len, s->username_len);
}

static inline struct session *session_of(const struct router_receiver *r)
{
    return container_of(r->subscriber, struct session, subscriptions);
}

/* The listener's word now; what was announced at CONNECT is in the session. */
static inline const struct session_listener *
session_policy(const struct session *s)
{
    return &s->host->listeners[s->listener];
}

/* ---- a message on its way to receivers: views, or a message */
struct publication {
    struct bytes topic, properties, payload;
    struct message *message; /* NULL until somebody must keep it */
    uint64_t origin, expires_ms;
    uint64_t now_ms; /* cluster time */
    uint32_t hash;   /* of the topic; 0: not computed */
    uint8_t qos;
    bool retain;
    bool owned;  /* the reference is the publication's */
    bool logged; /* the machine has it, and serves whom it serves */
    uint16_t encoded_bits;
    struct publication_encoded {
        const uint8_t *p;
        uint32_t len;
        uint32_t id_at;
    } encoded[12];
};

/* ---- what the sessions of a worker share */

/* One mesh frame whose acknowledgement somebody waits for. */
struct ticket {
    uint64_t conn;
    uint32_t slot;   /* or, unanswered: the topic's hash */
    bool unanswered; /* QoS 0: only the order of the topic waits */
};
/* A frame to a member elsewhere that its link had no room for. */
struct mesh_retry {
    struct list link;
    struct message *message;
    uint64_t node, group, member, after, ticket;
};

struct host_state {
    struct list held[HOLD_COUNT];
    struct buf scratch;    /* packets being encoded */
    struct buf properties; /* filtered lists */
    struct buf cron;       /* the schedule of the PUBLISH in hand */
    const char
        *refusal; /* why that PUBLISH is refused; NULL: as its code says */
    struct buf encoded;    /* one command or list */

    /* fan-out over several filters */
    uint32_t mark;
    struct fanout_target *targets;
    size_t target_count, target_cap;
    uint32_t *ids;
    size_t id_count, id_cap;
    struct pause pause;             /* that this publication asks for */
    bool one_route, one_subscriber; /* both: that pause is exclusive */
    struct pause_allowance {
        uint64_t refill_ms, updated_ms; /* time until it is full again */
        bool in_use;
    } allowance;
    struct list lags;
    struct audit *audit;      /* created at the first use */
    uint32_t reserve_used[2]; /* see memory.h */
    uint64_t shed_after_ms;

    /* tickets first..next-1; ring, cap a power of two; conn 0: done */
    struct ticket *tickets;
    size_t ticket_cap;
    uint64_t ticket_first, ticket_next;
    struct list retries;
    struct list lagging;     /* see forward.c */
    uint64_t publishing;     /* conn whose PUBLISH is being routed, or 0 */
    uint64_t forwarding;     /* the same of another worker */
    bool from_mesh;          /* or of another node */
    uint64_t mesh_forwarded; /* bytes for other workers, without credit yet */
    bool mesh_held;          /* links wait for that */
    struct apart apart;

    /* acknowledgements for the machine */
    struct list returning; /* returns_range with count > 0 */
    struct buf ranges;
    uint32_t range_count;
    unsigned acks_flying;
    size_t
        shared_unacked; /* groups' deliveries in the windows of all clients */
    bool draining;      /* no more of those are sent */

    uint64_t opened;    /* log index of the last OPEN */
    uint64_t requested; /* bytes, of all sessions */

    uint32_t rights_generation; /* access_generation as the sessions know it */
    uint32_t question;          /* ticket of the last */
    struct wheel *ends; /* of logins that are not for ever; made at the first */
    struct buf topic;   /* one with a mount point before it */
    struct buf changed[3];    /* by plugins: topic, payload, properties */
    struct buf filters, will; /* the same; what they see of its properties */
    struct rate connects;
    struct recent *takeovers; /* made at the first one that counts */
    uint64_t rate_look_ms;    /* HOLD_RATE: not looked at before */

    unsigned applied_waits;
    uint64_t applied_wanted; /* smallest index waited for */

    /* counted per packet, given to the counters at the flush */
    uint64_t payload_received, payload_sent; /* bytes */
    uint64_t received[3], sent[3], acked, delivered, pubacks_sent;
    uint64_t pubacks_received;
};

static inline struct host_state *host_state(const struct session_host *h)
{
    return h->publish_state;
}

static inline uint64_t host_cluster_ms(const struct session_host *h)
{
    int64_t offset = atomic_load_explicit(h->time_offset, memory_order_relaxed);
    return h->now_ms + (uint64_t)offset;
}

/* The remaining length was written in as few bytes as it takes: 5.0 demands
 * it, 3.1.1 does not. */
static inline bool session_header_minimal(const struct packet_header *h)
{
    return h->size == 1 + packet_varint_size(h->remaining);
}

/* session.c */
/* Made at the first use. */
struct session_extra *session_extra(struct session *s);
/* From now on nothing is read or sent. */
void session_closing(struct session *s);
/* Ends a session from our side: DISCONNECT if it has one, then close. */
void session_end(struct session *s, uint8_t reason);
/* Why it ends with this reason code, in words for the log. */
const char *session_cause(const struct session *s, uint8_t reason);
/* The connected session `id` (0: any) of that connection, or NULL: what a
 * process that ran before left behind names connections by the same numbers. */
struct session *session_connected(const struct session_host *h, uint64_t conn,
                                  uint64_t id);
struct session *session_by_conn(const struct session_host *h, uint64_t conn);

/* reply.c */
/* Copies a packet into the outbox; false, and dropped, if the client cannot
 * take it. */
bool session_send(struct session *s, struct bytes packet);
void session_send_ack(struct session *s, uint8_t type, uint16_t id,
                      uint8_t reason);
/* SUBACK or UNSUBACK. */
void reply_reasons(struct session *s, uint8_t type, uint16_t id,
                   struct bytes reasons);
/* To a 5.0 client; others know no such packet of a server. */
void reply_disconnect(struct session *s, uint8_t reason);
/* CONNACK with a reason >= 0x80, as far as the version has a code. */
void reply_refusal(struct session *s, uint8_t version, uint8_t reason);

/* rights.c */
struct session_identity session_who(const struct session *s);
/* The bit of a decision among those on one topic. */
static inline uint8_t rights_bit(uint8_t qos, bool retain)
{
    return (uint8_t)(1u << (qos * 2u + (retain ? 1u : 0u)));
}
#define SESSION_HOOKS 3u
static inline bool hooked(const struct session *s, enum session_hook hook)
{
    return (s->decides >> (SESSION_HOOKS + hook) & 1u) != 0;
}
static inline bool rights_decided(const struct session *s,
                                  enum session_action action)
{
    return (s->decides >> action & 1u) != 0;
}
/* Where the late answer to a question will go; *ticket gets its number. */
struct session_question rights_question(const struct session *s,
                                        uint32_t *ticket);
/* Asks. With `may_wait` the answer may be SESSION_LATER: the caller holds the
 * session (HOLD_ACCESS) and asks again when it is resumed. */
enum session_decision
rights_ask(struct session *s, const struct session_request *r, bool may_wait);
/* May the client have a message? Every path to a client asks, as late as
 * possible. */
bool rights_deliver(struct session *s, struct publication *p, uint8_t qos,
                    bool retain);
static inline bool rights_may_have(struct session *s, struct publication *p,
                                   uint8_t qos, bool retain)
{
    return s->plain || rights_deliver(s, p, qos, retain);
}
/* Learns what access decides of the session, and what is then plain. */
void rights_learn(struct session *s);
/* Whenever sessions are entered: rights may have changed. */
void rights_changed(struct session_host *h);
static inline void rights_refresh(struct session_host *h)
{
    if (host_state(h)->rights_generation != h->access_generation) {
        rights_changed(h);
    }
}
void rights_close(struct session *s);
/* A delivery that the client had no right to. */
void rights_count_denied(void);
/* Keeps what came with a login; takes its text. */
void rights_grant(struct session *s, struct session_grant *grant);
/* Ends connections whose logins are over. */
void rights_end_overdue(struct session_host *h);

/* authenticate.c */
/* Asks who sent CONNECT: as struct session_access's authenticate() and
 * exchange(). */
uint8_t authenticate_begin(struct session *s, const struct packet_connect *p);
/* A packet between CONNECT and CONNACK. */
int authenticate_take(struct session *s, const struct packet_header *h,
                      struct bytes body);
/* AUTH of a connected client. */
int authenticate_again(struct session *s, const struct packet_header *h,
                       struct bytes body);
/* AUTH with a method and what the exchange has for the client; false when the
 * client cannot take it. */
bool authenticate_say(struct session *s, uint8_t reason);
/* True if the answer says that no backend could decide, which is no failed
 * login. The session's cause then says so. */
bool authenticate_is_unavailable(struct session *s, uint8_t answer);
/* A late answer. */
void authenticate_answered(struct session_host *h, struct exchange_access *x);
/* Gives up an exchange that is under way. */
void authenticate_close(struct session *s);

/* connect.c */
int connect_take(struct session *s, const struct packet_header *h,
                 struct bytes body);
/* Goes on with the CONNECT that is kept, as the answer on who sent it says. */
int connect_go_on(struct session *s, uint8_t answer);
/* The same while no packet is being taken. */
void connect_resume(struct session *s, uint8_t answer);
/* Refuses and closes. */
int connect_refuse(struct session *s, uint8_t version, uint8_t reason);
void connect_close(struct session *s);
void connect_free(struct session *s);
void connect_post_closed(struct session_host *h,
                         const struct command_closed *c);
/* Another connection has taken a client id over from one here. */
void connect_taken_over(struct session *s);

/* connack.c */
void connect_opened(struct session_host *h, struct exchange_opened *o);

/* mount.c */
/* Takes over the listener's mount point as it is at CONNECT. */
void mount_learn(struct session *s);
static inline struct bytes mount_of(const struct session *s)
{
    return s->extra == NULL ? (struct bytes){0}
                            : bytes_of(s->extra->mount, s->extra->mount_len);
}
/* The client's topic as others see it; view into the host's buffer, valid until
 * the next call. False: such a topic cannot be published there. */
bool mount_topic(struct session *s, struct topic_publish *t);
/* Adds the full filter as others see it to `out`; false when it would be none.
 * `f` is what the client's filter was parsed into, and then the other one. */
bool mount_filter(const struct session *s, struct topic_filter *f,
                  struct buf *out);
/* A topic's part that the client sees; false: none. */
bool mount_strip(const struct session *s, struct bytes *topic);
/* Deeper or longer than the limits allow? */
bool topic_over_limits(const struct session *s, struct bytes topic);

/* publish.c */
int publish_take(struct session *s, const struct packet_header *h,
                 struct bytes body);
struct publisher *publish_state(struct session *s);
/* After a message was routed: goes on, or holds the publisher. */
int publish_routed(struct session *s);
void publish_close(struct session *s);
/* One held for HOLD_RATE may go on. */
bool publish_rate_ready(struct session *s);
/* Sends a message to a member elsewhere; what its link cannot take now goes
 * later. `ticket` 0: nobody waits. */
void publish_to_member(struct session_host *h, struct message *m,
                       const struct router_group *g,
                       const struct router_member *to, uint64_t after,
                       uint64_t ticket);
void publish_retry(struct session_host *h);
uint64_t ticket_take(struct session_host *h, const struct ticket *t);

/* run.c */
/* Takes the PUBLISHes at the front of `in` that form a run; returns their size
 * in bytes, 0 when there is none, and in *taken how to go on. */
size_t run_take(struct session *s, struct bytes in, int *taken);
/* A run of another worker's publisher: the payload is its packets. */
void run_forwarded(struct session_host *h, const struct message *m, bool v5);

/* delivery.c */
void publication_of(struct publication *p, const struct session_host *h,
                    struct message *m);
struct message *publication_message(struct publication *p);
static inline void publication_close(struct publication *p)
{
    if (p->owned) {
        message_unref(p->message);
        p->owned = false;
    }
}
uint32_t publication_hash(struct publication *p); /* of the topic, not 0 */
struct delivery {
    const uint32_t *ids; /* subscription ids */
    uint32_t id_count;
    uint16_t id; /* packet id */
    uint8_t qos;
    bool retain, dup;
};
bool delivery_expired(const struct session_host *h, const struct message *m);
/* Writes it into the outbox; false when it is larger than the client takes
 * (counted): it then counts as delivered [MQTT-3.1.2-25]. */
bool delivery_write(struct session *s, struct publication *p,
                    const struct delivery *d);
/* Whether it is within the client's Maximum Packet Size. */
bool delivery_fits(const struct session *s, const struct publication *p,
                   const struct delivery *d);
void delivery_qos0(struct session *s, struct publication *p,
                   const struct delivery *d);
/* To every subscription here; returns whether there was any receiver. */
void delivery_fanout(struct session_host *h, struct publication *p,
                     const struct router_match *match);

/* window.c */
struct receiver *window_create(struct session *s);
static inline struct receiver *window_state(struct session *s)
{
    return s->receiver != NULL ? s->receiver : window_create(s);
}
/* What the client has under this packet id, or NULL. */
static inline struct inflight_entry *window_find(const struct session *s,
                                                 uint16_t id)
{
    return s->receiver == NULL ? NULL
                               : inflight_find(&s->receiver->outgoing, id);
}
/* A transient receiver gets a message of QoS >= 1, which is numbered here;
 * `shared` (taken) or NULL. */
void window_give(struct session *s, struct publication *p, struct delivery *d,
                 struct inflight_shared *shared);
/* A delivery of the machine to a durable session. */
void window_deliver(struct session *s, struct exchange_delivery *d);
/* See replay.h: a retained message, and a live one of QoS 0 behind those. */
void window_replay(struct session *s, struct message *m, uint8_t qos,
                   uint32_t subscription_id);
void window_queue_qos0(struct session *s, struct publication *p,
                       const struct delivery *d);
void window_leave_shared(struct session *s, const struct inflight_shared *sh);
/* A delivery in flight stops counting against the window. */
INLINED void window_leave(struct session *s, const struct inflight_entry *e)
{
    assert(!e->revoked && s->unacked > 0);
    s->unacked--;
    s->receiver->unacked_bytes -= e->bytes;
    if (e->kind == INFLIGHT_SHARED) {
        window_leave_shared(s, e->shared);
    }
}
/* Removes the waiting items for which `fn` returns true. */
typedef bool window_filter(struct session *s, const struct window_item *item,
                           const void *ctx);
void window_remove_if(struct session *s, window_filter *fn, const void *ctx);
/* Sends what waits, as far as there is room. */
void window_pump(struct session *s);
void window_close(struct session *s);

/* shared.c */
/* Gives a message to one member of each group of the matched filters; whether
 * any got it. Frames to other nodes are expected by `*slot` (NULL: by
 * nobody). */
bool shared_route(struct session_host *h, struct publication *p,
                  const struct router_match *match, struct session *from,
                  const uint32_t *slot);
/* To a member on this node, that one if it is still there. `member` may have
 * SHARED_LAST: a member had no right to it, or no room; whom it reaches now is
 * the last to be tried; and SHARED_COMING: it is counted as coming. (Bit 63 is
 * the machine's.) */
#define SHARED_LAST   (UINT64_C(1) << 62)
#define SHARED_COMING (UINT64_C(1) << 61)
void shared_to_member(struct session_host *h, struct message *m, uint64_t group,
                      uint64_t member, bool from_node);
/* The node of the member is gone before it told that it has this; `sent`: the
 * member perhaps has it. */
void shared_lost(struct session_host *h, struct message *m, uint64_t group,
                 uint64_t member, bool sent);
/* From the machine. */
void shared_deliver(struct session *s, struct exchange_delivery *d);
/* A member ended with this unacknowledged: another gets it. False, and not
 * counted as dropped, if the group has no other member. */
bool shared_pass_on(struct session_host *h, struct inflight_shared *sh);
/* A member has no right to this: another gets it, or nobody does. */
void shared_deny(struct session *s, const struct inflight_shared *sh);
void shared_room_tell(struct session *s);
/* The window or what waits behind it changed: members of groups say so. */
static inline void shared_room_update(struct session *s)
{
    if (s->room_count > 0) {
        shared_room_tell(s);
    }
}
void shared_rooms_close(struct session *s);

/* subscribe.c */
int subscribe_take(struct session *s, const struct packet_header *h,
                   struct bytes body);
int unsubscribe_take(struct session *s, const struct packet_header *h,
                     struct bytes body);
void subscribe_back(struct session_host *h, struct exchange_subscribe *x);
/* Those of a session that was there before. */
void subscribe_resume(struct session *s, const struct exchange_opened *o);
void subscribe_close(struct session *s);

/* batch.c */
enum batch_waiter {
    BATCH_PUBLISH,    /* slot of acks.c */
    BATCH_UNANSWERED, /* QoS 0: hash of the topic */
    BATCH_RELEASE,    /* packet id */
    BATCH_REFUSAL,    /* slot of acks.c; the command is a RELEASE */
    BATCH_PASS,       /* nobody: a message that goes back to its group */
};
/* Adds a command; `slot` and `kind` come back with it. */
void batch_add(struct session_host *h, uint64_t conn, const struct command *c,
               enum batch_waiter kind, uint32_t slot);
bool batch_full(const struct session_host *h);
/* What is gathered waits for more, even at the end of a turn. */
bool batch_gathers(const struct session_host *h);
void batch_post(struct session_host *h);
void batch_back(struct session_host *h, struct exchange_batch *b);
struct exchange_batch *batch_create(const struct session_host *h);
/* Stops the session's input, or gives another reason why it is stopped; it is
 * resumed by hold_release*(). */
int hold_session(struct session *s, enum session_hold why,
                 enum session_taken how);
void hold_release(struct session *s);
void hold_release_all(struct session_host *h, enum session_hold why);
void hold_forget(struct session *s);
bool host_has_lease(const struct session_host *h);

/* host.c */
/* A message for every subscription of this worker. */
void host_give_all(struct session_host *h, struct message *m, bool logged);

#endif
