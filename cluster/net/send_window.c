#include "cluster/net/send_window.h"

#include <assert.h>

void send_window_init(struct send_window *w)
{
    *w = (struct send_window){.size = SEND_WINDOW_MIN_BYTES,
                              .base_rtt_ms = UINT64_MAX};
}

bool send_window_mark(struct send_window *w, uint64_t now_ms,
                      struct send_mark *out)
{
    if (w->sent - w->marked < SEND_WINDOW_MARK_BYTES) {
        return false;
    }
    if (now_ms - w->needed_ms >= SEND_WINDOW_IDLE_MS) {
        w->size = SEND_WINDOW_MIN_BYTES; /* the path may have changed */
    }
    w->marked = w->sent;
    *out = (struct send_mark){.position = w->sent, .sent_ms = now_ms};
    return true;
}

static void grow(struct send_window *w, uint64_t bytes)
{
    uint64_t room = SEND_WINDOW_MAX_BYTES - w->size;
    w->size += bytes < room ? bytes : room;
}

static void shrink(struct send_window *w, uint64_t bytes)
{
    uint64_t room = w->size - SEND_WINDOW_MIN_BYTES;
    w->size -= bytes < room ? bytes : room;
}

bool send_window_ack(struct send_window *w, struct send_mark echo,
                     uint64_t now_ms)
{
    if (echo.position <= w->acked || echo.position > w->marked ||
        echo.sent_ms > now_ms) {
        return false;
    }
    uint64_t rtt_ms = now_ms - echo.sent_ms;
    uint64_t in_flight = w->sent - w->acked;
    uint64_t bytes = echo.position - w->acked;
    w->acked = echo.position;
    if (rtt_ms < w->base_rtt_ms) {
        w->base_rtt_ms = rtt_ms;
    }
    if (in_flight >= w->size / 4) {
        w->needed_ms = now_ms;
    }
    if (rtt_ms - w->base_rtt_ms <= SEND_WINDOW_DELAY_MS) {
        grow(w, in_flight >= w->size / 2 ? bytes : 0);
    } else if (w->size > SEND_WINDOW_MIN_BYTES) {
        shrink(w, bytes / 2);
    } else if (in_flight <= 2 * SEND_WINDOW_MIN_BYTES) {
        /* Sending less cannot remove this delay: the path has become longer. */
        w->base_rtt_ms = rtt_ms;
    }
    assert(w->size >= SEND_WINDOW_MIN_BYTES &&
           w->size <= SEND_WINDOW_MAX_BYTES);
    return true;
}
