/* One end of a control link, without I/O: the send queues, fragmentation and
 * reassembly. link.c connects it to a socket, and tests to a simulated path.
 *
 * Frames of one priority arrive in the order in which they were added. A
 * control frame may overtake ordered frames, but never the reverse. Ordered
 * frames that do not fit into the next write wait in a backlog. It leaves in
 * fragments, as the send window allows, and control frames go between the
 * fragments.
 *
 * Each end announces fragments in the body of a WIRE_PING, which releases up to
 * 0.2.0 ignore. Without the peer's announcement, all frames go whole and in
 * order.
 *
 * Sending: link_queue_add(), then link_queue_peek() and link_queue_consume()
 * until the peek is empty or the path is full. Receiving: link_queue_receive(),
 * which can make more output ready.
 *
 * Times are monotonic milliseconds. Owner: the cluster thread. */
#ifndef CLUSTER_NET_LINK_QUEUE_H
#define CLUSTER_NET_LINK_QUEUE_H

#include "cluster/net/send_window.h"
#include "cluster/net/wire.h"

/* Unsent bytes per link. link_queue_add() fails beyond that. */
#define LINK_OUT_MAX (64u << 20)
/* Ordered bytes in this queue that a control frame can wait behind. */
#define LINK_FRAGMENT_BYTES ((size_t)32 << 10)
/* An empty buffer that is larger than this is freed. */
#define LINK_KEEP_BYTES (1u << 20)

enum link_priority {
    LINK_CONTROL, /* small and urgent: heartbeats, votes, leases, barriers */
    LINK_ORDERED, /* any size: log entries, proposals, API requests */
};

/* Bytes that are added at the end and removed at the front. */
struct link_fifo {
    struct buf buf;
    size_t start;
};

struct link_queue {
    struct link_fifo out;     /* the next bytes of the connection */
    struct link_fifo backlog; /* encoded ordered frames */
    struct send_window window;
    struct buf partial; /* received fragments of an incomplete frame */
    bool fragments;     /* the peer has announced that it accepts them */
};

/* The callbacks may add frames to any queue, but must not close this one. */
struct link_receiver {
    /* The body is borrowed. Returns false if the frame is not valid. */
    bool (*frame)(void *ctx, const struct wire_frame *frame);
    /* A fragment has arrived. May be NULL. */
    void (*progress)(void *ctx);
    void *ctx;
    /* A list of link_hint.h has arrived. May be NULL. */
    void (*hints)(void *ctx, struct bytes list);
};

void link_queue_init(struct link_queue *q);
/* Drops everything. The queue is then ready for another connection. */
void link_queue_close(struct link_queue *q);
/* Call once per connection, after the handshake. */
void link_queue_announce(struct link_queue *q);
/* The same with a list of link_hint.h, which releases up to 0.8.0 ignore. */
void link_queue_announce_hints(struct link_queue *q, struct bytes list);

/* Adds a frame whose body is `head` followed by `body`. Returns false, and adds
 * nothing, if that exceeds WIRE_FRAME_MAX or LINK_OUT_MAX. The link must then
 * be reset. */
bool link_queue_add(struct link_queue *q, enum link_priority priority,
                    enum wire_kind kind, struct bytes head, struct bytes body);
/* Unsent bytes beyond the next write. With 0, a control frame that is added now
 * overtakes nothing. */
size_t link_queue_backlog(const struct link_queue *q);
/* Whether link_queue_peek() would return anything. */
bool link_queue_is_ready(const struct link_queue *q);
/* The bytes to write next, valid until the next call on this queue. Bytes that
 * are not consumed come first in the next result. */
struct bytes link_queue_peek(struct link_queue *q, uint64_t now_ms);
void link_queue_consume(struct link_queue *q, size_t bytes);

/* Handles the complete frames at the start of `in`. Returns the bytes used; the
 * rest must come first in the next call. Returns ERR_CORRUPT or ERR_TOOBIG if
 * the peer violates the protocol. The link must then be reset. */
long link_queue_receive(struct link_queue *q, struct bytes in, uint64_t now_ms,
                        const struct link_receiver *receiver);

#endif
