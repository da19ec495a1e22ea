/* Connects the health rule (health.h) and the round trips (distance.h) to the
 * core. Every node measures itself, and waits before it returns after a drop.
 * The leader drops nodes, and hands over if it is itself unfit or distant.
 *
 * Private to cluster/core. Times are the core's clock, in milliseconds.
 * Owner: the cluster thread. */
#ifndef CLUSTER_CORE_MONITOR_H
#define CLUSTER_CORE_MONITOR_H

#include "cluster/core/distance.h"
#include "cluster/core/health.h"
#include "cluster/core/lease.h"

/* A dropped node returns after it was healthy for this long. The wait doubles
 * with each relapse, up to the maximum. */
#define MONITOR_RETURN_MS     10000u
#define MONITOR_RETURN_MAX_MS 300000u
/* After this long without a relapse, every wait starts at its minimum again. */
#define MONITOR_FORGIVE_MS 600000u

struct core;

/* The longest wait of the current and the previous period. */
struct monitor_peak {
    uint32_t current_ms, previous_ms;
    uint64_t period;
};

struct monitor_backoff {
    uint32_t wait_ms;  /* 0: never used */
    uint64_t until_ms; /* the end of the last wait */
};

/* All zeros is the initial state. */
struct monitor {
    struct monitor_peak disk, loop, apply;
    struct monitor_peak write;      /* the part of `disk` that the log causes */
    uint64_t write_op, write_since; /* the log write being timed; op 0: none */
    uint64_t behind_since;          /* this node; 0: it is not behind */
    uint64_t applying_since;        /* 0: no committed entry waits */
    uint64_t paused_since;          /* the cluster; 0: it is not paused */
    uint64_t applied, idle_or_applied_at;
    uint64_t received_at; /* a fragment of a large entry; 0: never */

    struct distance distance;
    uint64_t reaches[CLUSTER_NODES_MAX + 1]; /* each voter's Raft peers */
    uint64_t next_probe;
    uint32_t nearer_ms; /* the successor's time to a majority, if `distant` */
    bool distant;       /* it handed over for that reason, which persists */

    bool suspended;
    uint8_t suspended_for;          /* enum cluster_cause */
    uint64_t suspended_incarnation; /* the last one that was dropped */
    struct monitor_backoff suspension;
    /* The last frame that had no room, and where the log ended then. */
    uint64_t refused_bytes, refused_after;

    struct health_verdict verdict; /* as the leader last computed it */
    uint64_t verdict_at;

    /* The leader's. */
    struct health health;
    uint64_t far_since; /* 0: no voter is much nearer to a majority */
    struct monitor_backoff unfit_handover, distant_handover;
};

/* ---- on every node */

/* Call it a few times a second, before the core sets its next tick. */
void monitor_tick(struct core *c);
/* Log writes have become durable. */
void monitor_written(struct core *c);
/* The core has applied all that it can in one go. */
void monitor_applied(struct core *c);
/* The node's own resource report has changed. */
void monitor_reported(struct core *c);
void monitor_receive_probe(struct core *c, uint64_t node, struct reader *in);
struct health_report monitor_report(const struct core *c);
/* An answer of the current leader has arrived. */
void monitor_receive_answer(struct core *c, const struct lease_answer *a);
/* True on a follower that is omitted or dropped, unless the majority needs it.
 */
bool monitor_is_omitted(const struct core *c);
/* True on a follower that is omitted or not joined, if the leader has recently
 * reported that the cluster serves and commits without it. */
bool monitor_is_left_out(const struct core *c);
/* True on a dropped node at its memory limit. It must not accept or apply
 * entries, or load a snapshot. */
bool monitor_is_frozen(const struct core *c);
/* Hands a frame to Raft. A node that the majority does not need discards the
 * entries and drops out, if their copies would exceed its memory limit. */
void monitor_receive_raft(struct core *c, uint64_t node, struct bytes body);
void monitor_status(const struct core *c, struct cluster_status *out);

/* ---- on the leader */

void monitor_lead_begin(struct core *c);
void monitor_lead_asked(struct core *c, uint64_t node,
                        const struct lease_ask *ask);
/* Applies the rule, and recomputes the core's resource summary. */
void monitor_lead_step(struct core *c);
/* Begins a handover, if one is due. */
void monitor_lead_tick(struct core *c);
/* The fittest of `candidates` (one bit per id); empty only if they are. */
uint64_t monitor_successors(const struct core *c, uint64_t candidates);

#endif
