/* Backpressure from subscribers that lag to their publishers, on any node.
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
 * The subscriber's worker applies the first rule, and the publisher's worker
 * the second. If they differ, the first sends a *notice* for each message that
 * finds the subscriber lagging, and withdraws its notices when the lag ends or
 * the pace is too low. No inbox or link ever waits for a subscriber. A notice
 * expires after NOTICE_MS, so a dead node or a lost frame needs no handling. A
 * pause ends after PACE_MS, and the message that then passes renews the notice.
 *
 * Messages that are on their way still arrive. Between workers, credits bound
 * them (forward.c), and between nodes, backpressure_pause_for_link().
 *
 * Without a pause the backlog grows up to the limits of overflow.h.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_FLOW_BACKPRESSURE_H
#define BROKER_SESSION_FLOW_BACKPRESSURE_H

#include "base/list.h"
#include "broker/mqtt/levels.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/session_state.h"
#include "broker/session/flow/forward.h"
#include "broker/session/session.h"

#define LAG_BYTES          (1u << 20) /* the high watermark */
#define PACE_MS            250u
#define PACE_BYTES         (512u << 10)
#define SHARED_PAUSE_MS    400u
#define PAUSE_REFILL_RATIO 20u
#define NOTICE_MS          (UINT64_C(2) * PACE_MS)
/* A publisher with at most so much on a link is never paused for its lag. */
#define LINK_SHARE_BYTES (512U << 10)
/* A pause for a link outlasts a short stall of the other node. */
#define LINK_PAUSE_MS 1000U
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
    /* Its notices that are not withdrawn: */
    struct list reported_link; /* in host_state.reported_lags, if it has any */
    uint64_t told_workers;     /* a bit for each that got one for its clients */
    uint64_t told_meshes;      /* the same, for other nodes */
    uint64_t told_publisher, told_ms; /* the latest */
};

/* Whether at most one worker of this node has receivers, and no group has. */
static inline bool backpressure_has_one_worker(const struct router_match *match)
{
    uint64_t others = match->workers;
    return (match->receivers ? others == 0 : !(others & (others - 1))) &&
           !match->groups;
}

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
    uint64_t nodes = match->nodes;
    bool one_place = nodes == 0 ? backpressure_has_one_worker(match)
                                : !(nodes & (nodes - 1)) && !match->receivers &&
                                      match->workers == 0 && !match->groups;
    p->one_route = one_place && !p->several_filters && !match->durable;
}

/* Call before a message of `s` is routed past the log. */
static inline void backpressure_begin(struct session *s)
{
    struct host_state *st = host_state(s->host);
    st->pause.subscriber = 0;
    st->publishing = s->conn;
    st->one_route = s->publisher->one_route && s->subscriptions.count == 0;
}

/* The same for a message from another worker or node. `publisher` is its conn,
 * FORWARD_MESH() or 0. `one_route`: no other worker here gets the message. */
static inline void backpressure_begin_forwarded(struct session_host *h,
                                                uint64_t publisher,
                                                const struct message *m,
                                                bool one_route)
{
    struct host_state *st = host_state(h);
    bool can_pause = m->origin != 0 && (h->level >= MESH_LAG_LEVEL ||
                                        !forward_is_mesh(publisher));
    st->pause.subscriber = 0;
    st->forwarding = can_pause ? publisher : 0;
    st->one_route = one_route;
}

/* Sends the notice that host_state.pause asks for. */
void backpressure_report(struct session_host *h, uint64_t origin);

/* Call after that message has been routed. */
static inline void backpressure_end_forwarded(struct session_host *h,
                                              const struct message *m)
{
    struct host_state *st = host_state(h);
    if (st->pause.subscriber != 0) {
        backpressure_report(h, m->origin);
    }
    st->forwarding = 0;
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
/* Whether `s` has just asked a publisher on another node for a pause that may
 * be exclusive. That pause begins a round trip later. */
bool backpressure_expects_meshed(const struct session *s);
/* Whether `s` keeps pace and gets the current message from another client
 * that can be paused. */
bool backpressure_is_catching_up(struct session *s);
/* Whether `s` has lagged for LAG_PATIENCE_MS and does not keep pace. */
bool backpressure_gave_up(struct session *s);
/* Call after the backlog of `s` has shrunk. */
void backpressure_relieve(struct session *s);

/* Pauses the publisher `s` as host_state.pause says. Returns TAKEN_HOLD. */
int backpressure_pause(struct session *s);
/* A notice has arrived from another worker or node. */
void backpressure_take_notice(struct session_host *h,
                              const struct lag_notice *notice);
/* After a message of `s`: pauses it and returns true if a notice says so. */
bool backpressure_obey_notice(struct session *s);
/* After a message of `s` with `bytes` of payload went to `nodes`. A link that
 * lags is like a subscriber, but only gets exclusive pauses. If it does not
 * catch up within one pause, `s` outruns it until it has. Returns TAKEN or
 * TAKEN_HOLD. */
int backpressure_pause_for_link(struct session *s, uint64_t nodes,
                                size_t bytes);
/* Ends the pauses that are over, and withdraws notices. */
void backpressure_check(struct session_host *h);

/* The lag record of `s`, created if it has none. */
struct lag *backpressure_lag(struct session *s);
/* Once a second: reports drops to the discard log and frees finished lags. */
void backpressure_tick(struct session_host *h);
void backpressure_close(struct session *s);

#endif
