/* An MQTT client connection to one of the two brokers: framing, the limits of
 * its CONNACK, and the keepalive. It stores no messages; see sender.h.
 *
 * Owner: one thread. Limits: beyond PEER_OUT_MAX bytes of output it is behind.
 * Beyond PEER_ANSWERED_MAX it reads nothing, because that may need an answer.
 */
#ifndef PLUGINS_BRIDGE_PEER_H
#define PLUGINS_BRIDGE_PEER_H

#include "broker/bridge/link.h"
#include "broker/bridge/topics.h"
#include "broker/mqtt/packet.h"

#define PEER_OUT_MAX      (4u << 20)
#define PEER_ANSWERED_MAX (64u << 20)
#define PEER_PACKET_MAX   (256u << 20)
/* Higher packet ids are for SUBSCRIBE and UNSUBSCRIBE. */
#define PEER_PUBLISH_IDS 0x7FFFu

enum peer_state { PEER_DOWN, PEER_CONNECTING, PEER_GREETING, PEER_UP };

struct peer;

struct peer_events {
    void (*up)(struct peer *p); /* CONNACK has accepted the connection */
    void (*message)(struct peer *p, const struct packet_publish *m);
    void (*puback)(struct peer *p, uint16_t id, uint8_t reason);
    /* SUBACK or UNSUBACK. */
    void (*suback)(struct peer *p, uint16_t id, struct bytes reasons);
    /* It was up, or on its way; `refused`: by CONNACK, with its reason. */
    void (*down)(struct peer *p, const char *why, uint8_t refused);
};

/* From the last CONNACK. */
struct peer_terms {
    bool session_present;
    bool qos1, retain, wildcards, shared; /* what the broker supports */
    uint16_t receive_max;
    uint32_t packet_max;       /* bytes, at most peer.packet_limit */
    uint32_t session_expiry_s; /* UINT32_MAX: as requested */
};

struct peer {
    const struct peer_events *events;
    enum side side;
    struct link link;
    enum peer_state state;
    bool greeted; /* it was connected, and said what it is */
    struct packet_connect
        hello; /* what it connects with: texts are the maker's */
    uint32_t packet_limit; /* configured, in bytes; 0: none */
    struct peer_terms terms;
    struct buf in, out;
    uint64_t heard_ms, spoke_ms, now_ms;
    /* Once `pongs` exceeds the value that `pings` had when a packet was sent,
     * the broker has read that packet. */
    uint64_t pings, pongs;
    bool is_unread;     /* the owner has no room for its input */
    uint64_t written;   /* bytes that the link has taken */
    uint64_t delivered; /* of those, what the broker's host has acknowledged */
    uint64_t ping_at;   /* bytes before the unanswered PINGREQ */
};

void peer_init(struct peer *p, enum side side,
               const struct peer_events *events);

/* The link begins to connect: from now on peer_read() does the rest. */
void peer_begin(struct peer *p, struct link link, uint64_t now_ms);
/* Connects, pings, and reads if the caller `has_room` for messages. */
void peer_read(struct peer *p, bool has_room, uint64_t now_ms);
void peer_write(struct peer *p);
/* For poll(2). */
short peer_wants(const struct peer *p, bool has_room);

static inline bool peer_is_behind(const struct peer *p)
{
    return p->out.len >= PEER_OUT_MAX;
}
/* Sends PINGREQ, unless one is unanswered. */
void peer_ping(struct peer *p);
/* Names a message that was received, for its acknowledgement. The lower 16 bits
 * are its packet id. It is 0 at QoS 0. */
uint32_t peer_source(const struct packet_publish *m);
void peer_ack(struct peer *p, uint32_t source);

/* Closes the connection and calls down(). `why` is static. */
void peer_abort(struct peer *p, const char *why);
/* Closes it in good order, without an event. Idempotent. */
void peer_disconnect(struct peer *p);

#endif
