/* What one bridge and its node exchange. Like bridge_node.h, it is not part of
 * the plugin ABI.
 *
 * The plugin owns the port and a lock for it. The node sees it only during
 * bridge_node.serve(), which the plugin calls with that lock held. */
#ifndef PLUGINS_API_BRIDGE_PORT_H
#define PLUGINS_API_BRIDGE_PORT_H

#include "base/bytes.h"
#include "base/hash.h"

#define BRIDGE_TEXT_SIZE 400U

/* One `topic` line. */
struct bridge_rule {
    const char *local, *remote; /* the filters, as they are subscribed */
    bool out, in;
    uint8_t qos;
};

/* The counts begin at the last start or reload. */
struct bridge_status {
    bool connected; /* to both brokers, and subscribed */
    bool absent;    /* not connected for more than a moment */
    bool refused;   /* the remote broker has lately refused every message */
    bool paused;
    uint64_t sent, received; /* messages that their destination has accepted */
    uint64_t dropped, connects;
    uint64_t blocks; /* how often an outgoing topic has become blocked */
    uint64_t blocked_topics; /* except outgoing ones that are only on disk */
    double send_rate, receive_rate; /* messages per second */
    uint64_t error_ms;              /* UNIX time of `error`; 0: none */
    char error[BRIDGE_TEXT_SIZE];
    char stall[BRIDGE_TEXT_SIZE]; /* the cause; empty: it is not stalled */
    char address[BRIDGE_TEXT_SIZE];
};

/* The incoming messages that the cluster has stored, because a queue is full.
 */
struct bridge_stored {
    uint64_t topics;
    /* Of the message that has been refused longest. */
    uint64_t waited_ms;
    uint32_t payload_len;
    char topic[BRIDGE_TEXT_SIZE];
};

/* Takes unacknowledged messages out of the local session's window. */
struct bridge_request {
    enum bridge_request_state {
        BRIDGE_REQUEST_NONE,
        BRIDGE_REQUEST_NEW,      /* set by the bridge */
        BRIDGE_REQUEST_PROPOSED, /* this and the rest by the node */
        BRIDGE_REQUEST_DONE,     /* `ids` now lists those that have left */
        BRIDGE_REQUEST_UNKNOWN,  /* the bridge must resume its session anew */
    } state;
    struct buf ids; /* packet ids, two bytes each */
    /* Static. They become dead letters with this error. With NULL they wait on
     * disk, with all later messages of their topics. */
    const char *error;
    uint64_t ticket; /* the node's */
};

/* A walk over the local retained messages. */
struct bridge_scan {
    bool running;       /* the bridge sets it, and the node clears it */
    bool is_wanted;     /* likewise, for each slice */
    struct buf changed; /* of message_encode(); expires_ms is the time left */
    struct buf digests; /* of incoming topics: bridge_digest() of the topic and
                           of the payload, eight bytes each */
    size_t rule;        /* the node's position, which starts at zero */
    struct buf topic;
};

/* Reads single local retained messages. A missing one has an empty payload. */
struct bridge_lookup {
    struct buf topics;  /* from the bridge, as blobs */
    struct buf digests; /* from the node, as in a scan */
};

/* Of one bridge. Further deletions are remembered only in its memory. */
#define BRIDGE_DELETIONS_BYTES (256U << 10)

/* Retained messages that were deleted at QoS 0. The node stores their topics,
 * and adds those beyond the confirmed position to each scan. */
struct bridge_deletions {
    struct buf topics;   /* from the bridge, as blobs */
    size_t listed_bytes; /* from the node */
    struct buf unstored; /* the node's own */
};

static inline uint64_t bridge_digest(struct bytes text)
{
    return hash_stable(0, text.p, text.len);
}

/* Does the destination have the local retained values that have not changed? */
enum bridge_values {
    BRIDGE_VALUES_UNKNOWN, /* the bridge has not connected yet */
    BRIDGE_VALUES_OWED,
    BRIDGE_VALUES_SENT,
};

struct bridge_port {
    /* From the configuration. The IDs are NULL while they are unknown. */
    const char *name, *local_id, *remote_id;
    const char *state_topic; /* NULL: the state is not published locally */
    bool clean;              /* the local session keeps no backlog */
    struct bridge_rule *rules;
    size_t rule_count;

    /* From the bridge. */
    struct bridge_status status;
    uint64_t confirmed; /* retained values up to this position have arrived */
    bool subscribed; /* the remote broker has answered all incoming filters */
    struct buf unsubscribed; /* a filter that it no longer has, or empty */
    enum bridge_values values;

    /* From the node. */
    enum bridge_values stored_values; /* valid while `values` is unknown */
    uint64_t position;                /* the id of the newest stored message */
    bool takes_requests; /* the session and the feature level allow them */
    bool has_lanes;      /* further topics can wait on disk */
    bool has_backlog;    /* messages wait for the window */
    bool has_held;       /* blocked topics wait on disk */
    bool was_subscribed; /* `subscribed` has been true for these filters */
    struct buf obsolete; /* an incoming filter that no voter has, or empty */
    struct bridge_stored stored;

    struct bridge_request request;
    struct bridge_scan scan;
    struct bridge_lookup lookup;
    struct bridge_deletions deletions;

    uint64_t review_ms; /* when the node next stores changes; 0: at once */

    /* The node's own. */
    uint64_t record_ticket, blocks_seen;
    uint64_t last_session; /* a clean one is new after each outage */
    unsigned return_pace;
};

#endif
