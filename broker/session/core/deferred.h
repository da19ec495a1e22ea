/* The packets of a client whose next PUBLISH waits for a commit.
 *
 * Unlike a hold (hold.h), this keeps the connection reading, so that pings and
 * acknowledgements are handled meanwhile. publish/order.h decides which PUBLISH
 * waits, and dispatch/overtake.h which packets pass it.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CORE_DEFERRED_H
#define BROKER_SESSION_CORE_DEFERRED_H

#include "broker/session/core/session_state.h"

/* Bytes for one client, and for all clients of a worker. Beyond either, the
 * client's input is paused with HOLD_DEFERRED. */
#define DEFERRED_BYTES_MAX      (128U << 10)
#define DEFERRED_HOST_BYTES_MAX (8U << 20)
/* After a SUBSCRIBE, one client may fill half of the worker's limit with up to
 * this many packets, which are then handled in one turn. If it has closed its
 * socket, the SUBACK causes a reset, which discards what has not been read. */
#define DEFERRED_BURST_PACKETS 16384U
/* Some clients take a PINGRESP as a sign that their messages were handled, so a
 * ping keeps its place for so long before it is answered out of turn. */
#define DEFERRED_PING_MS 20U

enum deferred_wait {
    DEFERRED_NONE,
    DEFERRED_SUBSCRIPTION, /* until this node has applied them all */
    DEFERRED_LOG,          /* until it has applied earlier messages */
    DEFERRED_MESH,         /* until other nodes have earlier messages */
};

/* Created when a session first waits. Times are session_host.now_ms. */
struct deferred {
    struct list link; /* in host_state.deferred_waiting or .deferred_ready */
    struct session *session;
    struct buf packets; /* complete ones, as they were received */
    uint32_t count;
    /* Where the last SUBSCRIBE or UNSUBSCRIBE ends; 0: there is none. */
    size_t subscribe_end;
    bool publish_follows;           /* that packet */
    uint32_t pings, pings_answered; /* of `count`: unanswered, and answered */
    uint64_t ping_due_ms;           /* with `pings` */
    /* The first `old_bytes` have spent `old_ms` in waits that have ended. */
    size_t old_bytes;
    uint64_t old_ms;
    bool has_retained; /* a PUBLISH with RETAIN may be among them */
    bool has_qos;      /* a PUBLISH at QoS 1 or 2 may be among them */
    bool ready;        /* the first one is to be tried again */
    bool draining;     /* the packet that is being handled is one of them */

    /* The current wait. */
    enum deferred_wait wait;
    uint64_t since_ms, until_ms;
    uint32_t overtaken; /* by so many filters of SUBSCRIBE and UNSUBSCRIBE */
    bool full;          /* it has paused the input */

    /* What publish/order.c remembers between waits. */
    struct deferred_history {
        bool stalled; /* a wait timed out, and nothing has committed since */
        /* The wait for a subscription was given up. A message's commit does
         * not end that, because the cause may be a blocked worker. */
        bool unrouted;
        bool was_full;           /* the previous wait paused the input */
        uint8_t streak;          /* waits in a row for one backlog */
        uint8_t floods;          /* recent waits that slowed the client down */
        uint32_t waited_message; /* publisher.messages at the last wait */
        uint64_t first_flood_ms; /* when the first of `floods` began */
        uint64_t flood_ms;       /* when the latest ended */
        uint64_t commit_ms;      /* of a stored message; 0 after a refusal */
        uint64_t dense_until_ms; /* detours replace waits */
        uint64_t no_detour_until_ms, no_wait_until_ms;
    } history;
};

/* NULL if the session has never waited. */
static inline struct deferred *deferred_of(const struct session *s)
{
    return s->publisher != NULL ? s->publisher->deferred : NULL;
}

/* Begins or continues a wait, which is woken `max_ms` after it began at the
 * latest. The session must have a publisher. Sets session.deferring. */
void deferred_wait(struct session *s, enum deferred_wait why, uint32_t max_ms);
/* Copies a complete packet to the end. False if it does not fit, or the node
 * has no lease: every deferred packet was read with one. */
bool deferred_append(struct session *s, struct bytes packet);

/* Something that the session may be waiting for has happened. */
void deferred_wake(struct session *s);
/* One SUBSCRIBE or resume that session.subscribing counts is over. `index` is
 * where the log has it, or 0 if it failed. */
void deferred_subscribed(struct session *s, uint64_t index);
/* A message of the session has returned from the log, or was refused. */
void deferred_message_done(struct session *s, enum logged_as kind,
                           bool committed);
/* Wakes the waits that are over their time or have no lease. Once a turn. */
void deferred_check(struct session_host *h);

/* Removes the first `count` packets, which have `bytes`, and clears `ready`. */
void deferred_consume(struct session *s, size_t bytes, uint32_t count);
/* The PUBLISH that waited has been dealt with. */
void deferred_end_wait(struct session *s);
void deferred_close(struct session *s);

#endif
