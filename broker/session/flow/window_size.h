/* Adapts the number of QoS 1 and 2 messages that may be in flight to a client.
 *
 * A round ends when the client has acknowledged a whole window. The window
 * doubles after a round of at most WINDOW_FAST_MS that left messages waiting.
 * After WINDOW_SLOW_MS it shrinks to what the client acknowledged in that time,
 * so a client never has much more in flight than it has shown that it handles.
 *
 * The window stays between its initial size and session.window_max. The two are
 * equal if max_inflight_messages is set, and for a member of a shared group,
 * which must not hoard messages that other members could process.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_FLOW_WINDOW_SIZE_H
#define BROKER_SESSION_FLOW_WINDOW_SIZE_H

#include "broker/session/core/session_state.h"
#include "broker/session/session.h"

#define WINDOW_ADAPTIVE_MAX 1024u
#define WINDOW_FAST_MS      20u
#define WINDOW_SLOW_MS      100u

/* `receive_max` is the client's Receive Maximum. */
static inline void window_size_init(struct session *s, uint16_t receive_max)
{
    const struct session_limits *l = &s->host->limits;
    uint16_t initial = l->inflight_max != 0 ? l->inflight_max : UINT16_MAX;
    uint16_t max = l->inflight_adaptive && initial < WINDOW_ADAPTIVE_MAX
                       ? WINDOW_ADAPTIVE_MAX
                       : initial;
    s->client_receive_max = receive_max; /* [MQTT-3.3.4-9] */
    s->window = initial < receive_max ? initial : receive_max;
    s->window_max = max < receive_max ? max : receive_max;
}

/* The functions below need s->receiver. */
static inline void window_size_begin_round(struct session *s, uint32_t window)
{
    struct receiver *r = s->receiver;
    window = window < r->window_initial ? r->window_initial : window;
    s->window = window < s->window_max ? (uint16_t)window : s->window_max;
    r->round_ms = s->host->now_ms;
    r->round_acks = 0;
}

/* Call before a message is sent. After a pause the window starts small. */
static inline void window_size_sending(struct session *s)
{
    if (s->unacked == 0 &&
        s->host->now_ms - s->receiver->round_ms > WINDOW_SLOW_MS) {
        window_size_begin_round(s, 0);
    }
}

static inline void window_size_acknowledged(struct session *s)
{
    struct receiver *r = s->receiver;
    uint64_t elapsed_ms = s->host->now_ms - r->round_ms;
    r->round_acks++;
    if (elapsed_ms > WINDOW_SLOW_MS) {
        window_size_begin_round(s, r->round_acks);
    } else if (r->round_acks >= s->window) {
        bool grows = elapsed_ms <= WINDOW_FAST_MS && s->waiting != NULL;
        window_size_begin_round(s, grows ? s->window * 2U : s->window);
    }
}

/* Call when the client gets a message of a shared group. */
static inline void window_size_fix(struct session *s)
{
    s->window = s->receiver->window_initial;
    s->window_max = s->window;
}

#endif
