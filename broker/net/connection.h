/* The connections of one worker: a stream, what of a packet has arrived, an
 * outbox, and the session that they serve.
 *
 *   OPENING -> OPEN -> CLOSING -> DRAINING -> DEAD      (any -> DEAD: reset)
 *
 * OPENING: the stream's handshake goes on, on the worker's opener; a plain
 * socket has none. OPEN has a session. CLOSING: the session wants an end; it is
 * destroyed at the end of the turn. DRAINING: without a session, until the
 * outbox is written and the peer has closed (so that what was sent last is not
 * lost to a reset), at most CONNECTION_LINGER_S. DEAD: freed at the end of the
 * turn, or of that in which the opener gives the stream back. Nothing is freed
 * from within an event or a session's call.
 *
 * Limits: a connection keeps no more than one incomplete packet (and, while
 * held, one read); until it is let in no more than connect_size_max. Of such
 * beginners there are at most CONNECTION_BEGINNERS_MAX, or the worker's part of
 * unauthenticated_max, which together count at most CONNECTION_BEGINNERS_BYTES
 * (CONNECTs whose password is checked too). TLS handshakes take up to ten times
 * what they count (stream_tls.c). A client that sends more than
 * client_bytes_rate is not read until it is within.
 *
 * Beyond either limit, one unauthenticated connection is closed. The older half
 * is spared, so slow devices finish however many others arrive. The oldest of
 * the newer half is closed, so stalled connections keep no prompt client out.
 *
 * Owner: the worker. */
#ifndef BROKER_NET_CONNECTION_H
#define BROKER_NET_CONNECTION_H

#include "broker/net/keepalive.h"
#include "broker/session/session.h"
#include "broker/trace/trace.h"
#include "broker/transport/stream.h"

struct event_base;
struct connection;

#define CONNECTION_INPUT_SIZE      (256u * 1024) /* one read */
#define CONNECTION_LINGER_S        5u
#define CONNECTION_BEGINNERS_MAX   4096u
#define CONNECTION_BEGINNERS_BYTES (32u << 20)
#define CONNECTION_LISTENERS_MAX   288u

struct connections_events {
    /* A peer's address is known: may it have a connection? Else it is refused,
     * and accounted for. left() gets the ticket back. NULL: it may. */
    bool (*arrived)(void *ctx, unsigned listener,
                    const struct stream_peer *peer, uint64_t *ticket);
    /* A connection is gone, arrived or not. NULL: nobody cares. */
    void (*left)(void *ctx, unsigned listener, uint64_t ticket);
    /* False: the slots of this listener's DRAINING connections are needed, and
     * the oldest is closed. NULL: they are never needed. */
    bool (*may_linger)(void *ctx, unsigned listener);
    void *ctx;
};

/* Shared by the connections of a worker. */
struct connections {
    struct event_base *base;
    int epoll;           /* all their descriptors */
    struct event *ready; /* one of them is */
    struct session_host *host;
    uint8_t *input; /* CONNECTION_INPUT_SIZE bytes, for whoever reads */
    struct keepalive wheel;
    struct list beginners; /* OPENING, or OPEN and not let in; oldest first */
    struct list resumed;   /* OPEN, to be fed what they kept; or to be read
                              again without waiting */
    struct list closing;   /* CLOSING */
    struct list dead;      /* DEAD */
    struct list throttled; /* OPEN, beyond client_bytes_rate */
    struct event *refill;  /* while there are any of those */
    struct list postponed; /* marked outboxes that wait for a later turn */
    struct list bulk;      /* the same with large payloads; oldest first */
    uint64_t bulk_us;      /* spent on such writes in this part of the turn */
    bool bulk_behind;      /* such writes are being postponed */
    size_t bulk_credit;    /* see connection_write() */
    struct list draining[CONNECTION_LISTENERS_MAX]; /* each oldest first */
    unsigned draining_end; /* the lists from here on were never used */
    struct connections_events events;
    struct refusals refusals;
    struct opener *opener;    /* where streams are opened; NULL: here and now */
    struct tracer *tracer;    /* NULL: nothing is traced */
    struct inbox *inbox;      /* the worker's: where calls come back to */
    const uint16_t *policies; /* by listener: whose word sessions go by; NULL:
                                 its own */
    size_t count;             /* all, whatever their state */
    size_t beginner_count, beginner_bytes;
    size_t opener_jobs; /* steps of handshakes that the opener has */
    /* Input buffers: see connection_memory.c. */
    size_t input_bytes, input_limit; /* limit 0: none */
    size_t headroom;        /* what the node has left below memory_limit */
    uint64_t ample_ms;      /* when the node's memory was last seen ample */
    struct list claims;     /* waiting for a larger buffer; oldest first */
    uint64_t turn_began_ms; /* since when the first of them is first */
    uint64_t recheck_ms;    /* when they are examined in any case */
    bool input_freed;       /* since the claims were last examined */
    uint64_t sporadic_reads; /* see pacer.h */
    uint64_t numbers; /* of the last connection id */
    bool awake;       /* host->now_ms is of this turn */
    bool busy;        /* something was read in this round */
};

/* `host` is initialised; its close, hold and resume, and its pool's write, are
 * set. Events may be set afterwards. */
void connections_init(struct connections *cs, struct event_base *base,
                      struct session_host *host);
/* Drops what is left. */
void connections_close(struct connections *cs);

/* To be called first whenever the worker wakes up for something: the turn's
 * time is taken once. */
void connections_wake(struct connections *cs);

/* Where a connection comes from. */
struct connection_origin {
    unsigned listener;
    const char *listener_name;      /* outlives the connection */
    const struct stream_peer *peer; /* for the call; without user name */
    bool proxied; /* the stream's open() finds out the address */
};
/* Takes the stream. */
void connection_open(struct connections *cs, const struct stream *stream,
                     const struct connection_origin *origin);

/* False while the opener is behind. New TLS connections should then wait in the
 * kernel's accept queue, where they neither displace another connection nor
 * reach connect_timeout. */
bool connections_can_take_handshake(const struct connections *cs);

/* ---- parts of a turn */
/* Takes what has come, without waiting; the base does it too. */
void connections_poll(struct connections *cs);
/* Feeds sessions that read again what their connections kept. */
void connections_resume(struct connections *cs);
/* Ends sessions whose connections are over; before session_host_flush(). */
void connections_end_sessions(struct connections *cs);
/* Writes: deliveries, last marked first; then acknowledgements. Deliveries to
 * many connections are spread over several turns, large ones separately. */
void connections_flush(struct connections *cs);
/* Other work is waiting. If large payloads have had their short slice of this
 * turn, further ones are postponed, and the result is true. */
bool connections_defer_bulk(struct connections *cs);
/* Frees what is dead. */
void connections_reap(struct connections *cs);
/* True if the next turn must not wait. */
bool connections_pending(const struct connections *cs);
/* Once a second. */
void connections_tick(struct connections *cs);
/* What is traced from now on; 0: nothing. */
void connections_trace(struct connections *cs, struct trace *const *traces,
                       size_t count);
/* DISCONNECT with `reason` to all. */
void connections_disconnect(struct connections *cs, uint8_t reason);

#endif
