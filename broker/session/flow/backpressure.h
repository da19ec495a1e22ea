/* Backpressure from subscribers that lag to the publishers of the same node.
 *
 * A subscriber lags from when its backlog passes a high watermark until it has
 * fallen to half of that. Pausing the publisher lets it catch up, but delays
 * everything else that the publisher sends. Two rules bound that delay:
 *
 * - Only a subscriber that keeps pace pauses a publisher: it consumes
 *   PACE_BYTES per PACE_MS, or its lag began less than PACE_MS ago.
 * - Such pauses draw on an allowance of SHARED_PAUSE_MS for the whole node,
 *   which refills at 1/PAUSE_REFILL_RATIO of real time. A pause is exempt only
 *   if it is exclusive: the publisher subscribes to nothing, has only ever
 *   published to one filter, and that filter has a single subscriber.
 *
 * Without a pause the backlog grows up to the limits of overflow.h.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_FLOW_BACKPRESSURE_H
#define BROKER_SESSION_FLOW_BACKPRESSURE_H

#include "base/list.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/session_state.h"
#include "broker/session/session.h"

#define LAG_BYTES          (1u << 20) /* the high watermark */
#define PACE_MS            250u
#define PACE_BYTES         (512u << 10)
#define SHARED_PAUSE_MS    400u
#define PAUSE_REFILL_RATIO 20u
/* A subscriber that has lagged this long and does not keep pace loses QoS 0
 * beyond LAG_BYTES instead of beyond max_output_bytes. */
#define LAG_PATIENCE_MS 5000u

/* Exists from a subscriber's first lag or drop to the tick after its end. */
struct lag {
    struct list link; /* in host_state.lags */
    struct session *session;
    uint64_t since_ms;
    uint64_t sample_ms, sample_bytes;    /* start of the current measurement */
    bool on_pace;                        /* result of the previous one */
    uint64_t dropped_qos0, dropped_full; /* not yet in the discard log */
};

/* Call whenever a publisher's route has been looked up. */
static inline void backpressure_track(struct publisher *p,
                                      const struct router_match *match)
{
    if (match->count > 0) {
        p->several_filters |=
            match->count > 1 ||
            (p->last_filter != NULL && p->last_filter != match->entries[0]);
        p->last_filter = match->entries[0];
    }
    uint64_t others = match->workers;
    bool one_worker = match->receivers ? others == 0 : !(others & (others - 1));
    p->one_route = one_worker && !p->several_filters && match->nodes == 0 &&
                   !match->groups && !match->durable;
}

/* Call before a message of `s` is routed past the log. */
static inline void backpressure_begin(struct session *s)
{
    struct host_state *st = host_state(s->host);
    st->pause.subscriber = 0;
    st->publishing = s->conn;
    st->one_route = s->publisher->one_route && s->subscriptions.count == 0;
}

/* Call after the backlog of `s` has grown. If the publisher of the current
 * message is to be paused for it, host_state.pause then says how. */
void backpressure_note(struct session *s);
/* The same for each receiver on this worker of a message that reaches it later,
 * through the log (publish/line.h). */
void backpressure_probe(struct session_host *h,
                        const struct router_match *match);
/* Whether `s` keeps pace, and the current message may be one of those. Their
 * publisher is paused a commit later than on the ordinary path. */
bool backpressure_expects_carried(struct session *s);
/* Whether `s` keeps pace and gets the current message from another client
 * on this node. */
bool backpressure_is_catching_up(struct session *s);
/* Whether `s` has lagged for LAG_PATIENCE_MS and does not keep pace. */
bool backpressure_gave_up(struct session *s);
/* Call after the backlog of `s` has shrunk. */
void backpressure_relieve(struct session *s);

/* Pauses the publisher `s` as host_state.pause says. Returns TAKEN_HOLD. */
int backpressure_pause(struct session *s);
/* Starts the clock of a pause; also used for those of other workers. */
void backpressure_engage(struct session_host *h, const struct pause *p);
/* False once the pause is to end. */
bool backpressure_continues(struct session_host *h, const struct pause *p);
/* Ends the pauses that are over. */
void backpressure_check(struct session_host *h);

/* The lag record of `s`, created if it has none. */
struct lag *backpressure_lag(struct session *s);
/* Once a second: reports drops to the discard log and frees finished lags. */
void backpressure_tick(struct session_host *h);
void backpressure_close(struct session *s);

#endif
