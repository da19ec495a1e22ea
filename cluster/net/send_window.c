#include "cluster/net/send_window.h"

#include <assert.h>

/* Differences of valid times cannot overflow. */
#define CLOCK_MAX_MS (UINT64_C(1) << 60)

void send_window_init(struct send_window *w)
{
    *w = (struct send_window){.size = SEND_WINDOW_MIN_BYTES,
                              .base_delay_ms = INT64_MAX};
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

/* The smallest window is still late. Either the path has become longer, or
 * another link fills a queue that both share. Two such links would raise each
 * other's base for ever, so under lasting load the round trip must double. */
static void raise_base(struct send_window *w, int64_t delay_ms, uint64_t rtt_ms)
{
    if (rtt_ms >= 2 * w->raised_rtt_ms) {
        w->base_delay_ms = delay_ms;
        w->raised_rtt_ms = rtt_ms;
    }
}

bool send_window_ack(struct send_window *w, struct send_mark echo,
                     bool has_backlog, uint64_t now_ms)
{
    if (echo.position <= w->acked || echo.position > w->marked ||
        echo.sent_ms > now_ms || echo.arrived_ms > CLOCK_MAX_MS) {
        return false;
    }
    int64_t delay_ms = (int64_t)echo.arrived_ms - (int64_t)echo.sent_ms;
    uint64_t in_flight = w->sent - w->acked;
    uint64_t bytes = echo.position - w->acked;
    w->acked = echo.position;
    if (delay_ms < w->base_delay_ms) {
        w->base_delay_ms = delay_ms;
    }
    if (in_flight >= w->size / 4) {
        w->needed_ms = now_ms;
    }
    if (!has_backlog) {
        w->raised_rtt_ms = 0;
    }
    int64_t queued_ms = delay_ms - w->base_delay_ms;
    if (queued_ms <= SEND_WINDOW_DELAY_MS) {
        /* Doubling until the limit is seen would overshoot it by far. */
        uint64_t step =
            queued_ms <= SEND_WINDOW_DELAY_MS / 4 ? bytes : bytes / 4;
        grow(w, in_flight >= w->size / 2 ? step : 0);
    } else if (w->size > SEND_WINDOW_MIN_BYTES) {
        shrink(w, bytes / 2);
    } else if (in_flight <= 2 * SEND_WINDOW_MIN_BYTES) {
        raise_base(w, delay_ms, now_ms - echo.sent_ms);
    }
    assert(w->size >= SEND_WINDOW_MIN_BYTES &&
           w->size <= SEND_WINDOW_MAX_BYTES);
    return true;
}
