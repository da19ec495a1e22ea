/* The QoS 1 messages on their way to one broker, and which of them is sent
 * next. Messages go out in order of arrival, many at a time. A failure affects
 * only its topic:
 *
 *   flowing --refused--> blocked --accepted--> recovering --> flowing
 *
 * - A blocked topic retries its first message with a back-off. A recovering one
 *   sends one message at a time at first, so that a destination that is still
 *   nearly full gets them in order.
 * - A broker may refuse by closing the connection, or by not answering. That is
 *   blamed on a message only if it happens again with that message alone in
 *   flight. Its retries are then sent alone too.
 * - A message is given up only with evidence that the broker takes others: a
 *   later one of its topic, which is sent as a probe, or after a long time any
 *   other. So a broker that refuses everything costs no message.
 *
 * It does no I/O: packets go to the peer's output, and the time is the peer's.
 * Owner: the bridge's thread. */
#ifndef BROKER_BRIDGE_SENDER_H
#define BROKER_BRIDGE_SENDER_H

#include "base/hashmap.h"
#include "base/list.h"
#include "broker/bridge/pattern.h"
#include "broker/bridge/peer.h"
#include "broker/bridge/throttle.h"
#include "broker/mqtt/bridge_names.h"
#include "broker/mqtt/message.h"

/* In flight. The rest of the local session's window is for blocked topics. */
#define SENDER_WINDOW_MAX 16000U
/* It is full beyond these. The count exceeds any broker's window. */
#define SENDER_COUNT_MAX 70000U
#define SENDER_BYTES_MAX (64U << 20)

#define SENDER_NO_ROOM   "the destination is full"
#define SENDER_TOO_LARGE "the packet exceeds the maximum packet size"

struct sender;
struct sender_topic;

/* A message, and where it came from. */
struct transfer {
    /* With the destination's topic. Its expiry is in the peer's time. */
    struct message *message;
    enum side origin;
    uint32_t source;   /* see peer_source(); 0: no acknowledgement is owed */
    bool is_letter;    /* it is on its way to $misaddressed */
    const char *error; /* static; why it was given up */
    struct list link;  /* the owner's while it is in no sender */

    /* When conflicts.c chose this value for the remote broker; 0: no repair. */
    uint64_t repair_ms;

    /* The owner reads these. */
    uint64_t sent_ms; /* the last attempt; 0: none */
    bool superseded;  /* the broker has a newer retained value */

    /* Private. */
    struct sender_topic *topic;
    struct list in_topic;
    uint64_t ping; /* peer.pings when it was sent */
    uint16_t id;   /* it keeps its packet id until the broker answers */
    bool in_flight;
    bool was_lost;     /* a connection has ended while it was in flight */
    bool overtaken;    /* by a probe */
    bool is_forgotten; /* its source will deliver it again */
    bool leaving;      /* see sender_begin_hold() */

    size_t local_topic_len;
    uint8_t local_topic[];
};

/* Takes the reference to the message. */
struct transfer *transfer_create(struct message *m, struct bytes local_topic);
void transfer_destroy(struct transfer *t);

enum transfer_end {
    TRANSFER_ACCEPTED,
    TRANSFER_EXPIRED,
    TRANSFER_HELD, /* it waits on disk now */
    TRANSFER_GIVEN_UP,
};

/* Neither function may call the sender. */
struct sender_events {
    /* Takes the transfer. */
    void (*ended)(void *ctx, struct transfer *t, enum transfer_end end);
    void (*blocked)(void *ctx, const struct transfer *t, const char *error);
};

struct sender {
    /* The owner may change these. */
    unsigned window_max;
    bool has_disk; /* blocked topics can wait there, so there is no hurry */

    /* The owner reads these. Bytes are those of message_size(). */
    size_t count, bytes;
    size_t unsourced; /* transfers without a source */
    size_t in_flight;
    size_t blocked_topics;
    size_t slow_count, slow_bytes; /* in the topics that do not flow */
    uint64_t accepted, accepted_ms, blocks;

    /* Private. */
    struct peer *peer;
    const struct sender_events *events;
    void *ctx;
    struct u64map topics, by_id;
    struct list ready, flight;       /* transfers, in order */
    struct list blocked, recovering; /* topics */
    size_t flight_bytes;
    unsigned window;
    uint16_t last_id;
    unsigned retries, retries_max; /* in flight */
    uint64_t retry_ms;             /* no retry begins earlier */
    uint64_t scan_ms;              /* no blocked topic is due earlier */
    struct sender_topic *solo;     /* has the connection to itself */
    uint64_t front_ms; /* since when the first in flight has been the first */
    uint64_t read_ms;  /* since when the broker is known to have read it */
    uint64_t ack_timeout_ms;
    uint64_t round_trip_ms; /* the lowest on this connection */
    struct throttle throttle;
    struct pattern closers;
};

/* The sender must not move afterwards. */
void sender_init(struct sender *s, struct peer *peer,
                 const struct sender_events *events, void *ctx);

/* Takes the transfer. One without a source replaces those of its topic that
 * have none either and that still wait. */
void sender_add(struct sender *s, struct transfer *t);
/* Sends what is due. Returns false if an acknowledgement is overdue. The caller
 * must then end the connection, because [MQTT-4.4.0-1] allows no other resend.
 */
bool sender_step(struct sender *s);
void sender_on_puback(struct sender *s, uint16_t id, uint8_t reason);
/* The connection has ended. `why` is static, or NULL if the broker is not the
 * cause. */
void sender_on_down(struct sender *s, const char *why);
/* Call after sender_on_down(). */
void sender_drop_repairs(struct sender *s);

/* ---- for QoS 0, which passes the sender */

/* Does the broker refuse this topic? *closes: by ending the connection. */
bool sender_blocks(const struct sender *s, struct bytes topic, bool *closes);
/* Is a message in flight that will probably end the connection? */
bool sender_is_at_risk(const struct sender *s);
/* A retained message was sent. Older ones must not replace its value. */
void sender_supersede(struct sender *s, struct bytes topic);

/* ---- when blocked topics crowd the source's window (sender_hold.c) */

bool sender_is_crowded(const struct sender *s);
/* Appends the packet ids (two bytes each) of the transfers that should wait on
 * disk. They are not sent until sender_end_hold() lists those that do. */
void sender_begin_hold(struct sender *s, struct buf *ids);
void sender_end_hold(struct sender *s, struct bytes ids);
/* If they cannot go to disk: gives up the topics that the broker rejects. With
 * `at_any_cost`, that includes those whose destination may just be full. */
void sender_shed(struct sender *s, bool at_any_cost);

/* ---- state */

/* The value that the topic will get, or NULL. Linear in its messages. */
const struct message *sender_last_retained(const struct sender *s,
                                           struct bytes topic);
/* Is this topic neither blocked nor recovering? */
bool sender_flows(const struct sender *s, struct bytes topic);
static inline bool sender_is_full(const struct sender *s)
{
    return s->count >= SENDER_COUNT_MAX || s->bytes >= SENDER_BYTES_MAX;
}
static inline bool sender_is_retrying(const struct sender *s)
{
    return s->retries > 0;
}
/* Has every message of the flowing topics been sent? */
static inline bool sender_is_drained(const struct sender *s)
{
    return list_empty(&s->ready);
}

/* The topic that has been blocked longest. Linear in the blocked topics. */
struct sender_blockage {
    const struct transfer *first; /* NULL: none is blocked */
    const char *error;
    uint64_t since_ms;
};
struct sender_blockage sender_blockage(const struct sender *s);

/* Drops the transfers that this side will deliver again. */
void sender_forget(struct sender *s, enum side origin);
/* Drops all. The sender needs sender_init() before further use. */
void sender_close(struct sender *s);

#endif
