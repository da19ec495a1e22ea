/* A connection's insides: shared by connection.c (life), connection_opening.c,
 * connection_watch.c, connection_input.c, connection_rate.c and
 * connection_output.c. */
#ifndef BROKER_NET_CONNECTION_PRIVATE_H
#define BROKER_NET_CONNECTION_PRIVATE_H

#include "broker/net/connection.h"

#include <event2/event.h>

enum connection_state {
    CONNECTION_OPENING,
    CONNECTION_OPEN,
    CONNECTION_CLOSING,
    CONNECTION_DRAINING,
    CONNECTION_DEAD,
};

/* Input that is not consumed: bytes[start..len). */
struct connection_kept {
    uint32_t start, len, cap;
    /* Size of the packet that is incomplete, 0: unknown. While the connection
     * skips, the bytes of that packet that are still to be discarded. */
    uint32_t need;
    uint8_t bytes[];
};

/* What few connections have. */
struct connection_opening;
struct connection_more {
    struct connection_opening *opening; /* OPENING */
    uint64_t ticket;                    /* of events.arrived */
    struct connection_bucket {
        struct connection *owner; /* NULL: not in use */
        uint64_t credit;          /* 1/1000 of a byte each */
        uint64_t filled_ms;       /* when that was so */
        struct list link;         /* in the set's throttled, or none */
    } bucket;
    struct connection_claim {
        struct connection *owner; /* NULL: not in use */
        struct list link;         /* in the set's claims */
    } claim;
    struct connection_drain {
        struct connection *owner; /* NULL: not in use */
        uint64_t since_ms;
        struct list link; /* in the set's draining */
    } drain;
};

struct connection {
    struct outbox out;
    struct session *session; /* OPEN and CLOSING; DEAD until the turn ends */
    struct connections *set;
    uint32_t seen_ms; /* low bits of now_ms: last packet, or opened */
    uint16_t listener;
    uint8_t state;      /* enum connection_state */
    uint8_t weight_kib; /* of stream or session, while a beginner */
    bool begun : 1;     /* is no beginner (any more) */
    bool held : 1;      /* the session wants no input */
    bool resumed : 1;   /* it does again: to be fed what is kept */
    bool stalled : 1;   /* no input while the peer does not read */
    bool throttled : 1; /* no input beyond client_bytes_rate */
    bool starved : 1;   /* no input until there is memory for its packet */
    bool skips : 1;     /* a packet's payload; its head is kept */
    bool parting : 1;   /* that rate does not hold any more */
    bool finished : 1;  /* the stream's finish() was called */
    bool ended : 1;     /* the stream has said its last word */
    bool hung_up : 1;   /* its input ended while its session was waiting */
    bool again : 1;     /* STREAM_WANTS_TURN */
    bool deaf : 1;      /* STREAM_DEAF */
    bool mute : 1;      /* STREAM_MUTE */
    bool blocked : 1;   /* waits until the peer reads, or can write */
    bool broken : 1;    /* a write has failed: it is heard out and ends */
    bool away : 1;      /* the opener has its stream */
    bool reading : 1;   /* waits for input */
    bool writing : 1;   /* waits until the descriptor is writable */
    uint8_t watched;    /* what the epoll instance has of it */
    uint32_t opened_ticks; /* now_ms in units of DURATION_TICK_MS */
    struct stream stream;
    struct list link; /* in one of the set's lists by state */
    struct keepalive_item alive;
    struct connection_kept *kept; /* NULL: nothing */
    struct connection_more *more; /* NULL: nothing */
};

/* OPEN -> CLOSING. */
void connection_close(struct connection *c);
/* It was let in, or will never be. */
void connection_not_beginner(struct connection *c);
/* Any -> DEAD. */
void connection_kill(struct connection *c);
/* A write has failed. Any -> DEAD; a client that was let in has the next turn
 * for what it sent before it went. */
void connection_break(struct connection *c);
/* OPENING -> OPEN. */
void connection_begin_session(struct connection *c, const char *listener_name,
                              const struct stream_peer *peer);
/* Asks whether its address may have one more; kills it else. */
bool connection_arrive(struct connection *c, const struct stream_peer *peer);
/* To be waited for until the peer has read what it was told: OPENING ->
 * DRAINING. */
void connection_linger(struct connection *c);

/* Reads or does not read, as held, stalled and state want it. */
void connection_set_reading(struct connection *c);
/* Asks the stream what it wants, after a read or write. */
void connection_heed_wants(struct connection *c);
static inline void connection_heed_stream(struct connection *c)
{
    if (c->stream.ops->wants != NULL) {
        connection_heed_wants(c);
    }
}

struct connection_more *connection_more(struct connection *c);
/* Frees it, if nothing is in it. */
void connection_trim_more(struct connection *c);

/* ---- opening */
void connection_begin_opening(struct connection *c,
                              const struct connection_origin *origin);
/* Has the opener go on with it. */
void connection_step_opening(struct connection *c);
void connection_forget_opening(struct connection *c);
/* Logs that connect_timeout has passed, while it is OPENING or OPEN. */
void connection_log_timeout(struct connection *c);
/* DEAD, and away: joins the dead when it is back, which it should be soon. */
void connection_cancel_opening(struct connection *c);

/* ---- input */
void connection_on_readable(struct connection *c);
/* A held connection is readable. If it waits for its login and has sent nothing
 * after CONNECT, reads a few bytes to learn whether the client has left. */
bool connection_probe(struct connection *c); /* false: it did not read */
/* Feeds what is kept. */
void connection_feed_kept(struct connection *c);
void connection_forget_kept(struct connection *c);
/* Begins to discard the payload of its incomplete packet, which the session
 * then refuses. False, without a change, if the session cannot do that. */
bool connection_skip_packet(struct connection *c);
/* What it adds to its set's beginner_bytes. */
size_t connection_beginner_bytes(const struct connection *c);
/* So much, if it is more, is kept elsewhere for a beginner. */
void connection_weigh(struct connection *c, size_t bytes);
/* Enforces CONNECTION_BEGINNERS_BYTES; see connection.h. */
void connections_check_beginners(struct connections *cs);

/* ---- memory for input */
/* How much of `size` bytes may be read into the shared buffer, > 0. */
size_t connection_read_size(const struct connection *c, size_t size);
/* Bytes by which the buffer of its incomplete packet must grow before a read.
 */
size_t connection_growth(const struct connection *c);
/* False: it is starved now, or skips its packet. */
bool connection_may_grow(struct connection *c);
/* Its buffer has been freed or has shrunk. */
void connection_forget_claim(struct connection *c);
/* Once per iteration: resumes starved connections for which there is memory. */
void connections_feed_starved(struct connections *cs);
/* Once a second. */
void connections_review_starved(struct connections *cs);

/* ---- rate */
/* How much of `size` bytes may be read now, > 0. */
size_t connection_allowance(struct connection *c, size_t size);
/* `n` bytes were read; may throttle it. */
void connection_charge(struct connection *c, size_t n);
void connection_forget_bucket(struct connection *c);
void connections_on_refill(evutil_socket_t fd, short what, void *arg);

/* ---- readiness */
void connections_watch_begin(struct connections *cs);
void connections_watch_end(struct connections *cs);
/* After `reading` or `writing` has changed; kills it when that cannot be. */
void connection_watch(struct connection *c);
/* Before its descriptor is closed, which somebody may have a copy of. */
void connection_unwatch(struct connection *c);

/* ---- output */
void connection_on_writable(struct connection *c);
/* In mid-turn: writes what the peer takes, or postpones that. */
void connection_write(struct connection *c);
void connection_flush(struct connection *c);
/* Waits until the descriptor is writable. */
void connection_block(struct connection *c);
void connection_unblock(struct connection *c);
/* Calls tracer_blocked() if the connection is blocked and there are traces. */
void connection_trace_blocked(struct connection *c);
void connection_forget_output(struct connection *c);
/* DRAINING: goes on when all is written. */
void connection_drained(struct connection *c);

#endif
