/* The parts of one bridge:
 *
 *   pair.c     its thread and its two connections
 *   relay.c    passes messages on, and handles those that cannot be forwarded
 *   overflow.c leaves incoming messages on the remote broker
 *   resync.c   retained messages and subscriptions after an outage
 *   conflicts.c retained values that have changed on both brokers
 *   report.c   the log, the metrics and the status
 *
 * Owner: the bridge's thread, unless stated otherwise. */
#ifndef BROKER_BRIDGE_PAIR_PRIVATE_H
#define BROKER_BRIDGE_PAIR_PRIVATE_H

#include "base/rand.h"
#include "broker/bridge/fallback.h"
#include "broker/bridge/identity.h"
#include "broker/bridge/pair.h"
#include "broker/bridge/sender.h"
#include "broker/bridge/subscriber.h"

#include <pthread.h>

enum metric {
    METRIC_OUT,
    METRIC_IN,
    METRIC_DROPPED,
    METRIC_CONNECTS,
    METRIC_DISCARDED,
    METRIC_STALLED,
    METRICS
};

/* Each is logged at most once a second. */
enum incident {
    INCIDENT_BLOCKED,
    INCIDENT_LETTER,
    INCIDENT_MISADDRESSED,
    INCIDENT_DISCARDED,
    INCIDENT_LETTER_REFUSED,
    INCIDENTS
};

struct report {
    struct bridge_status status;
    struct bridge_stored stored; /* a copy of the port's */
    int metrics[METRICS];
    struct {
        uint64_t next_ms, unlogged;
    } incidents[INCIDENTS];
    uint64_t connected_ms; /* when it was last connected, or did not run */
    uint64_t reviewed_ms, stall_log_ms;
    uint64_t sent, received; /* at that review */
};

/* The lists hold struct transfer. */
struct relay {
    struct list given_up;
    struct list burying; /* the node is making them dead letters */
    struct list early;   /* outgoing QoS 0 that waits for the connection */
    size_t early_bytes;
    bool expects_remote;          /* a connection attempt is due */
    bool awaits_node;             /* a request is pending */
    uint64_t hold_ms;             /* the next look for crowding */
    unsigned futile_holds;        /* in a row */
    struct buf topic, properties; /* scratch */
};

struct overflow {
    /* The last two precede a reconnect, so that it repeats no incoming message
     * that has been published. */
    enum { OVERFLOW_WAITING, OVERFLOW_DRAINING, OVERFLOW_PINGING } state;
    struct u64map topics; /* a set of digests: these have skipped messages */
    uint64_t ping;
};

/* Outgoing messages that a SUBSCRIBE would pass, from the fewest to the most.
 */
enum unsent { UNSENT_NONE, UNSENT_HELD, UNSENT_BACKLOG };

struct resync {
    enum resync_state {
        RESYNC_DUE, /* the remote broker may lack retained values */
        RESYNC_SCANNING,
        RESYNC_CURRENT,
        RESYNC_SAMPLING, /* these three confirm a position */
        RESYNC_FLUSHING,
        RESYNC_PINGING,
    } state;
    bool is_dirty; /* values were sent after the last position was taken */
    uint64_t due_ms, position, ping;
    uint64_t subscribed_ms; /* when it last had all its subscriptions */
    bool session_suffices;  /* it has them without a SUBSCRIBE */
    struct u64map known;    /* digests of local values, by that of the topic */
    uint64_t known_until_ms;
    bool
        owes_two_way; /* a clean session has not sent those rules' values yet */
    bool owes_all;    /* a new destination lacks the unchanged values */
    uint64_t answered_ms; /* by SUBACK */
    enum unsent passed;   /* by the last SUBSCRIBE */
    bool is_repeated;     /* on this connection */
    /* Messages that were sent up to this time precede the last SUBSCRIBE.
     * UINT64_MAX: this connection has had none. */
    uint64_t fetch_ms;
};

struct conflicts {
    struct u64map topics; /* struct conflict, by the local topic's hash */
    struct list list;     /* the same */
    size_t bytes;
    bool is_catching_up;     /* the remote broker may still have a backlog */
    uint64_t incoming_ms;    /* the last incoming QoS 1 message */
    uint64_t pause_ms;       /* the end of the last pause in those */
    uint64_t blocked_ms;     /* when an incoming topic was last held up */
    uint64_t resync_ms;      /* when the subscriptions became ready */
    uint64_t burst_until_ms; /* the remote window may be full until then */
    uint64_t late_until_ms;  /* values are expected after a stall until then */
    uint64_t ping_ms;        /* of the unanswered ping; 0: none */
    uint64_t round_trip_ms;  /* of the last answered one */
    bool is_stalled;         /* that ping is overdue */
    uint64_t review_ms;
};

struct pair {
    const struct avocet_host *host;
    const struct pair_local *local;
    struct settings *settings;
    struct identity identity;
    struct ssl_ctx_st *tls;
    struct thread *thread;
    atomic_bool stopping;
    atomic_bool paused; /* written by the cluster thread */
    bool is_served;     /* under `lock`: the leader has seen the port */
    pthread_mutex_t lock;
    struct bridge_port port; /* shared with the cluster thread, under `lock` */

    /* By enum side. A sender leads to its side. */
    struct peer peers[2];
    struct sender senders[2];
    struct subscriber subscribers[2];
    uint64_t retry_at_ms[2];
    struct buf properties[2]; /* of CONNECT */

    uint64_t now_ms;        /* monotonic */
    unsigned delay_ms;      /* before the next try */
    unsigned quick_retries; /* since a message was last accepted */
    uint64_t accepted;      /* messages, at the last disconnect */
    size_t address;
    size_t used_address; /* a later one that worked; see choose_address() */
    unsigned choice, choices; /* of the addresses that its name has */
    struct fallback fallback;
    bool probe_made_session; /* the next CONNACK reports it, but it is empty */
    struct rand rand;
    char *told_down; /* the reason last logged for this outage, or NULL */
    uint64_t local_down_ms; /* since when local attempts fail; 0: they do not */
    bool leads;
    bool was_up;     /* the other broker took us, since the last try */
    bool owes_state; /* the remote broker has not been sent "1" yet */
    bool told_local_down, told_paused;

    struct relay relay;
    struct overflow overflow;
    struct resync resync;
    struct conflicts conflicts;
    struct report report;
};

static inline enum side other_side(enum side side)
{
    return side == SIDE_LOCAL ? SIDE_REMOTE : SIDE_LOCAL;
}

static inline void pair_lock(struct pair *p)
{
    (void)pthread_mutex_lock(&p->lock);
}

static inline void pair_unlock(struct pair *p)
{
    (void)pthread_mutex_unlock(&p->lock);
}

/* ---- relay.c */

void relay_init(struct pair *p);
void relay_on_message(struct pair *p, enum side from,
                      const struct packet_publish *m);
/* Sends a local retained message with a confirmation. */
void relay_resend(struct pair *p, const struct message_parts *local);
/* Does a rule carry a forwarded message back to the topic that it had? */
bool relay_is_two_way(struct pair *p, enum side origin, const struct message *m,
                      struct bytes source_topic);
/* Publishes a forwarded message again on the side that it came from. */
void relay_return(struct pair *p, enum side origin, const struct message *m);
void relay_step(struct pair *p);
/* That side's connection has ended, and it will deliver its messages again. */
void relay_forget(struct pair *p, enum side origin);
/* Drops all messages. relay_init() may follow. */
void relay_close(struct pair *p);

/* ---- overflow.c */

/* Is there room for the next incoming message, or will it be skipped? */
bool overflow_may_read(const struct pair *p);
/* Call for each incoming QoS 1 message, with its local topic. After true, the
 * caller must neither forward nor acknowledge it. */
bool overflow_skip(struct pair *p, struct bytes topic);
/* Returns true if the caller must reconnect to the remote broker. */
bool overflow_step(struct pair *p);
/* The remote connection has ended. It also frees all memory. */
void overflow_reset(struct pair *p);

/* ---- resync.c */

void resync_on_remote_up(struct pair *p);
/* The next connection fetches the remote values, even after a brief outage. */
void resync_require_fetch(struct pair *p);
/* Retained values may have been missed. It also frees all memory. */
void resync_invalidate(struct pair *p);
/* Call before a local retained message is forwarded. */
void resync_collect(struct pair *p);
/* Does this incoming retained message only repeat the local value, because the
 * bridge has subscribed again? Call once for each, with its local topic.
 * Sets *newer if the local value is still on its way to replace this one. */
bool resync_is_repeat(struct pair *p, const struct message *m,
                      struct bytes remote_topic, const struct message **newer);
enum unsent resync_unsent(struct pair *p);
void resync_step(struct pair *p);

/* ---- conflicts.c */

void conflicts_init(struct pair *p);
void conflicts_on_remote_up(struct pair *p);
/* Before conflicts_on_incoming(), if the remote broker has sent the message. */
void conflicts_on_received(struct pair *p, const struct transfer *t);
/* Call after sender_on_down(). */
void conflicts_on_remote_down(struct pair *p);
/* Call one of these two before a message is forwarded. */
void conflicts_on_incoming(struct pair *p, const struct transfer *t,
                           struct bytes remote_topic);
void conflicts_on_outgoing(struct pair *p, const struct transfer *t);
/* The remote broker has this message. It calls no sender. */
void conflicts_on_accepted(struct pair *p, const struct transfer *t);
void conflicts_step(struct pair *p);
void conflicts_close(struct pair *p);

/* ---- report.c */

void report_register(struct pair *p);
void report_count(struct pair *p, enum metric m);
/* A warning also becomes the bridge's last error. */
void report_log(struct pair *p, int level, enum side side, const char *text);
void report_incident(struct pair *p, enum incident kind,
                     const struct transfer *t, const char *error);
/* Passes the status to the node. */
void report_step(struct pair *p, bool connected);

#endif
