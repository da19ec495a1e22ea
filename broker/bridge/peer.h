/* A client's connection to one of the two brokers. What it is given to publish
 * at QoS 1 it keeps, and sends again when it is connected anew, until the
 * broker has acknowledged it, also when that had no room (0x97); what it
 * receives it acknowledges when it is told to.
 *
 * Owner: one thread. Limits: PEER_PARCELS_MAX messages kept, beyond which the
 * other side is not read; PEER_OUT_MAX bytes of output, beyond which QoS 0 is
 * dropped; PEER_ANSWERED_MAX, beyond which nothing is read that may want an
 * answer. What one read brings may go beyond. */
#ifndef PLUGINS_BRIDGE_PEER_H
#define PLUGINS_BRIDGE_PEER_H

#include "base/list.h"
#include "broker/bridge/link.h"
#include "broker/bridge/topics.h"
#include "broker/mqtt/packet.h"

#define PEER_PARCELS_MAX  1000u
#define PEER_KEPT_MAX     (16u << 20) /* bytes */
#define PEER_FILTERS_MAX  8u /* of one SUBSCRIBE: the limit of AWS IoT Core */
#define PEER_OUT_MAX      (4u << 20)
#define PEER_ANSWERED_MAX (64u << 20)
#define PEER_PACKET_MAX   (256u << 20)

/* Flags of a `source`. */
#define PEER_SOURCE_LETTER   0x20000u /* it is to become a dead letter */
#define PEER_SOURCE_RETURNED 0x40000u /* it came from this same broker */

enum peer_state { PEER_DOWN, PEER_CONNECTING, PEER_GREETING, PEER_UP };

struct peer;

struct peer_discard {
    struct bytes topic;
    size_t size; /* bytes */
    const char *reason;
    uint32_t source;
    bool expected; /* QoS 0 while the broker is unreachable or slow */
};

struct peer_events {
    /* CONNACK came: the session is there; it subscribes now. */
    void (*up)(struct peer *p);
    void (*message)(struct peer *p, const struct packet_publish *m);
    /* The QoS 1 message with that `source` is acknowledged or discarded. */
    void (*acked)(struct peer *p, uint32_t source);
    /* A message for this broker is given up. */
    void (*discarded)(struct peer *p, const struct peer_discard *d);
    /* Precedes discarded() for a QoS 1 message of peer_forward(); `m` has its
     * local topic. After true, neither discarded() nor acked() follows. */
    bool (*rescue)(struct peer *p, const struct peer_discard *d,
                   const struct packet_publish *m);
    /* It was up, or on its way; `refused`: by CONNACK, with its reason. */
    void (*down)(struct peer *p, const char *why, uint8_t refused);
};

struct peer {
    const struct peer_events *events;
    enum side side;
    struct link link;
    enum peer_state state;
    bool greeted; /* it was connected, and said what it is */
    struct packet_connect
        hello; /* what it connects with: texts are the maker's */
    struct buf in, out;
    uint64_t heard_ms, spoke_ms, now_ms;
    uint16_t last_id;
    struct list parcels; /* not acknowledged, in order */
    size_t parcel_count, parcel_bytes;
    unsigned flying, flying_max; /* of them sent; what the broker takes */
    uint64_t taken;              /* messages accepted at the first attempt */
    uint64_t retry_ms;           /* when refused messages are sent again */
    uint32_t packet_max;         /* the same, bytes of a packet */
    uint32_t packet_limit;       /* configured bound of packet_max; 0: none */
    unsigned subscribing;        /* SUBSCRIBE packets not yet acknowledged */
    bool expected_up; /* a connection attempt is due: QoS 0 is kept for it */
};

void peer_init(struct peer *p, enum side side,
               const struct peer_events *events);
void peer_close(struct peer *p); /* says goodbye; forgets what it kept */

/* The link begins to connect: from now on peer_step() does the rest. */
void peer_begin(struct peer *p, struct link link, uint64_t now_ms);
/* Reads, writes, connects, pings: whatever can be done now. What comes in goes
 * to `other`. */
void peer_step(struct peer *p, const struct peer *other, uint64_t now_ms);
/* May more come in now? */
bool peer_reads(const struct peer *p, const struct peer *other);
/* For poll(2). */
short peer_wants(const struct peer *p, bool reads);
void peer_disconnect(struct peer *p);

void peer_subscribe(struct peer *p, const struct packet_filter *filters,
                    size_t count);
/* Leads to acked() for QoS 1, and to discarded() if the message is given up;
 * either may be called before this returns. False: it is given up already. */
bool peer_publish(struct peer *p, const struct packet_publish *m,
                  uint32_t source);
/* The same, for a message that rescue() may save. */
bool peer_forward(struct peer *p, const struct packet_publish *m,
                  uint32_t source, struct bytes local_topic);
/* The connection attempt failed: discards the QoS 0 messages kept for it. */
void peer_stop_expecting(struct peer *p);
/* The first message that is not acknowledged. `topic` points into that message,
 * and is valid until the peer changes. */
struct peer_oldest {
    uint16_t id;  /* packet id; 0: no message waits, or the first has QoS 0 */
    bool refused; /* for lack of room */
    struct bytes topic;
    size_t size; /* bytes */
};
struct peer_oldest peer_oldest(const struct peer *p);
/* Names a message that was received, for its acknowledgement. */
uint32_t peer_source(const struct packet_publish *m);
void peer_ack(struct peer *p, uint32_t source);
/* What it was given will come again from where it came from. */
void peer_forget(struct peer *p);
/* The same, only for the messages that came from `origin`. */
void peer_forget_from(struct peer *p, enum side origin);

#endif
