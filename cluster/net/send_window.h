/* Delay-based flow control for the ordered frames of one link.
 *
 * A control frame cannot overtake bytes that are already in a socket buffer, a
 * router or a proxy. The window therefore limits the ordered bytes that the
 * peer has not read yet. It doubles with each round trip while the path has no
 * queue, grows slowly up to SEND_WINDOW_DELAY_MS of queueing delay, and halves
 * beyond that.
 *
 * The sender puts a mark into the stream every SEND_WINDOW_MARK_BYTES, and the
 * peer echoes it with its arrival time. Only changes of that one-way delay
 * count, so neither the offset between the clocks nor traffic in the other
 * direction matters.
 *
 * Pure. Times are monotonic milliseconds. Owner: the cluster thread. */
#ifndef CLUSTER_NET_SEND_WINDOW_H
#define CLUSTER_NET_SEND_WINDOW_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SEND_WINDOW_MIN_BYTES ((uint64_t)128 << 10)
#define SEND_WINDOW_MAX_BYTES ((uint64_t)32 << 20)
/* Less than the smallest window, so a full window always has a mark in it. */
#define SEND_WINDOW_MARK_BYTES (SEND_WINDOW_MIN_BYTES / 2)
#define SEND_WINDOW_DELAY_MS   50u
/* A window that was not needed for this long returns to the minimum. */
#define SEND_WINDOW_IDLE_MS 1000u

struct send_mark {
    uint64_t position;   /* ordered bytes sent before the mark */
    uint64_t sent_ms;    /* on the sender's clock */
    uint64_t arrived_ms; /* on the peer's clock; 0 until it is echoed */
};

struct send_window {
    uint64_t size;                /* in bytes */
    uint64_t sent, marked, acked; /* positions in the ordered bytes */
    int64_t base_delay_ms; /* one way without queueing, plus the clock offset */
    uint64_t raised_rtt_ms; /* round trip when that was last raised, or 0 */
    uint64_t needed_ms;     /* when a quarter of it was last in flight */
};

void send_window_init(struct send_window *w);

/* Whether more may be sent. The last frame may exceed the window. */
static inline bool send_window_is_open(const struct send_window *w)
{
    return w->sent - w->acked < w->size;
}

static inline void send_window_add(struct send_window *w, size_t bytes)
{
    w->sent += bytes;
}

/* Returns true if a mark is due. The caller must then send *out. */
bool send_window_mark(struct send_window *w, uint64_t now_ms,
                      struct send_mark *out);

/* The peer echoed a mark. `has_backlog`: more is waiting to be sent. Returns
 * false if that mark cannot have been sent. */
bool send_window_ack(struct send_window *w, struct send_mark echo,
                     bool has_backlog, uint64_t now_ms);

#endif
