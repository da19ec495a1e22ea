/* The state that the sessions of one worker share.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CORE_HOST_STATE_H
#define BROKER_SESSION_CORE_HOST_STATE_H

#include "base/list.h"
#include "base/time/calendar.h"
#include "broker/mqtt/message.h"
#include "broker/route/awaited.h"
#include "broker/session/containers/notices.h"
#include "broker/session/containers/rate.h"
#include "broker/session/containers/recent.h"
#include "broker/session/containers/retries.h"
#include "broker/session/core/session_state.h"
#include "broker/session/session.h"

#define SESSION_NODE_BIT(id) (UINT64_C(1) << ((id)&63u))

/* See apart.h. */
struct apart {
    uint64_t unleased_ms; /* since when no lease was found; 0: there is one */
    bool told;            /* clients were sent away, and the log says so */
    bool removed;         /* the node was removed from the cluster */
    bool hears_leader, catching_up; /* from exchange_nodes, while it starts */
    uint64_t looked_ms;             /* the last apart_look() */
    uint64_t served_ms; /* the last one with a lease, unless after a pause */
    /* For the connections that have the mark `stayed`: */
    uint64_t outage_ms;     /* since when some may have sent in vain */
    uint64_t registered_ms; /* when the last of them was registered again */
    uint64_t unmark_ms; /* when to look for marks that have ended; 0: never */
};

struct host_state {
    struct list held[HOLD_COUNT];
    uint64_t held_since_ms[HOLD_COUNT]; /* when each list ceased to be empty */
    /* The last wait of publishers for the log, until a batch has taken it. */
    uint64_t log_wait_ms, log_wait_ended_ms;
    struct buf scratch;    /* packets being encoded */
    struct buf properties; /* filtered lists */
    struct buf cron;       /* the schedule of the PUBLISH in hand */
    const char
        *refusal; /* why that PUBLISH is refused; NULL: as its code says */
    struct buf step_properties; /* what a step forwards */
    struct buf encoded;    /* one command or list */

    /* fan-out over several filters */
    uint32_t mark;
    struct fanout_target *targets;
    size_t target_count, target_cap;
    uint32_t *ids;
    size_t id_count, id_cap;
    struct pause pause;             /* that this publication asks for */
    bool one_route, one_subscriber; /* both: that pause is exclusive */
    struct pause_allowance {
        uint64_t refill_ms, updated_ms; /* time until it is full again */
        bool in_use;
    } allowance;
    struct list lags;
    struct list reported_lags; /* those that other workers have notices of */
    struct notices notices;
    struct audit *audit;      /* created at the first use */
    struct disconnect_log *disconnects; /* the same */
    uint32_t reserve_used[2]; /* see memory.h */
    uint64_t shed_after_ms;

    /* tickets first..next-1; ring, cap a power of two; conn 0: done */
    struct ticket *tickets;
    size_t ticket_cap;
    uint64_t ticket_first, ticket_next;
    struct retries retries;
    uint64_t publishing;     /* conn whose PUBLISH is being routed, or 0 */
    uint64_t forwarding;     /* the same elsewhere, if it can be paused */
    bool from_mesh;          /* a frame of another node is being routed */
    uint64_t mesh_forwarded; /* bytes for other workers, without credit yet */
    bool mesh_held;          /* links wait for that */
    struct apart apart;

    /* acknowledgements for the machine */
    struct list returning; /* returns_range with count > 0 */
    struct buf ranges;
    uint32_t range_count;
    unsigned acks_flying;
    size_t
        shared_unacked; /* groups' deliveries in the windows of all clients */
    bool draining;      /* no more of those are sent */
    uint32_t commit_ms; /* of recent batches of acknowledgements */

    struct list resenders; /* see flow/resend.h */
    struct u64map replays; /* conn -> struct replays; see flow/replay.h */
    struct list replaying; /* those that hold live messages */

    struct awaited awaited; /* see broker/session/calls.h */
    uint64_t call_after;    /* its log index, during calls_send(); else 0 */

    /* jobs: lists of struct consumer */
    struct list consumers;        /* those with an active job list */
    struct list refusers;         /* those that have refused a job */
    uint32_t refusers_generation; /* access_generation as those know it */

    struct list sequencers_ready, sequencers_idle; /* see sequencer.h */
    size_t sequenced_bytes;
    uint64_t sequencers_check_ms;
    uint64_t carried_until_ms; /* see backpressure_probe() */
    /* See control/succession.c. */
    struct list late_wills, late_takeovers, successors;
    struct u64map late_wills_by_conn;

    uint64_t opened;    /* log index of the last OPEN or subscription */
    uint64_t requested; /* bytes, of all sessions */

    uint32_t rights_generation; /* access_generation as the sessions know it */
    uint32_t question;          /* ticket of the last */
    struct wheel *ends; /* of logins that are not for ever; made at the first */
    struct wheel *rechecks; /* see recheck.h; created at the first use */
    unsigned rechecks_pending;
    unsigned idle_rechecks; /* rounds that began in idle_second */
    uint64_t idle_second;
    struct wheel *watches; /* see watch.h; created at the first use */
    struct revocation_request *revocations; /* a list; see revocation.c */
    unsigned revocations_pending;           /* its length */
    uint32_t logins_generation; /* access_generation at their last check */
    struct buf topic;   /* one with a mount point before it */
    struct buf changed[3];    /* by plugins: topic, payload, properties */
    struct buf filters, will; /* the same; what they see of its properties */
    struct rate connects;
    struct recent *takeovers; /* made at the first one that counts */
    uint64_t rate_look_ms;    /* HOLD_RATE: not looked at before */
    _Atomic uint64_t *refusal_clocks; /* without session_host.users */

    unsigned applied_waits;
    uint64_t applied_wanted; /* smallest index waited for */

    /* counted per packet, given to the counters at the flush */
    uint64_t payload_received, payload_sent; /* bytes */
    uint64_t received[3], sent[3], acked, delivered, pubacks_sent;
    uint64_t pubacks_received, accepted;
};

static inline struct host_state *host_state(const struct session_host *h)
{
    return h->publish_state;
}

static inline uint64_t host_cluster_ms(const struct session_host *h)
{
    int64_t offset = atomic_load_explicit(h->time_offset, memory_order_relaxed);
    return h->now_ms + (uint64_t)offset;
}

static inline uint64_t host_date_ms(const struct session_host *h)
{
    return calendar_date(calendar_current(), host_cluster_ms(h));
}

bool host_has_lease(const struct session_host *h);

static inline bool host_may_commit(const struct session_host *h)
{
    return h->alone || host_has_lease(h);
}

#endif
