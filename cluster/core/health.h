/* The leader's rule for a slow, small or hung node.
 *
 * Any node may slow the cluster briefly. The leader keeps a counter for each
 * node. It rises with time while the node is strained and a majority of the
 * voters is not, and falls otherwise. So it grows only for a node that holds a
 * healthy majority back for more than half of the time.
 *
 *   - At HEALTH_OMIT_MS the node is omitted: it no longer pauses or refuses the
 *     publishers of other nodes. It stays omitted until the counter is 0.
 *   - HEALTH_DROP_MS later it is dropped: it loses its lease and its clients,
 *     but keeps its vote. An omitted node at its memory limit does not wait.
 *   - Barriers cannot omit a live node. So a node is also dropped when it
 *     applies the log about one lease later than the majority.
 *
 * The limits grow with the majority's own recent stalls, so that an overloaded
 * cluster drops no node.
 *
 * No I/O or clock. Times are milliseconds on the leader's clock, and sets of
 * nodes have one bit per id. Owner: the cluster thread. */
#ifndef CLUSTER_CORE_HEALTH_H
#define CLUSTER_CORE_HEALTH_H

#include "cluster/core/resources.h"

#define HEALTH_OMIT_MS 2000u
#define HEALTH_DROP_MS 10000u
/* A log write that takes this long strains its node. */
#define HEALTH_WRITE_MS 1000u
/* By how much a node may apply later than the majority before: */
#define HEALTH_LAG_MS      250u   /* background work waits for it */
#define HEALTH_LATE_MS     500u   /* publishers wait for it */
#define HEALTH_LATE_MIN_MS 1300u  /* it is dropped; more with a longer lease */
#define HEALTH_LATE_MAX_MS 12000u /* it is dropped even by a slow majority */

/* The majority's progress is sampled at this interval. */
#define HEALTH_MARK_MS 100u
#define HEALTH_MARKS   128u

/* What a node says of itself at the end of its lease request. */
struct health_report {
    uint64_t applied;   /* log index */
    uint32_t write_ms;  /* age of its oldest unfinished log write */
    uint32_t stall_ms;  /* its longest recent wait for its disk or a CPU */
    uint32_t quorum_ms; /* see distance_to_majority() */
    uint8_t cause;      /* why it is suspended or has handed over, or 0 */
    bool suspended;     /* it was dropped, and waits before it returns */
    bool receiving;     /* it waits for a large entry that is arriving */
    bool no_room;       /* it is suspended, and discards entries */
    bool saturated;     /* it has been applying entries without a break */
};

/* What the leader returns at the end of each answer. */
struct health_verdict {
    struct cluster_health nodes;
    uint64_t lagging;  /* they should report their progress more often */
    uint64_t strained; /* a dropped node's wait restarts while it is in here */
    bool active;       /* enough voters report for the rule to work */
    bool needs_all;    /* the voters that serve are no majority */
    bool stalls;       /* entries wait, and none has committed for a lease */
};

void health_report_encode(const struct health_report *r, struct buf *out);
void health_verdict_encode(const struct health_verdict *v, struct buf *out);
/* Errors set in->failed. */
void health_report_decode(struct health_report *r, struct reader *in);
void health_verdict_decode(struct health_verdict *v, struct reader *in);

struct health_node {
    struct health_report report;
    uint64_t reported_ms; /* 0: not in this term */
    uint64_t advanced_ms; /* when its applied index was last seen to rise */
    uint64_t cut_ms;      /* until when `cut_from` is shown */
    uint32_t late_ms;     /* behind the majority, as of its report */
    uint32_t strain_ms;   /* the counter */
    uint32_t busy_ms;     /* a second one, for background work only */
    uint8_t cause;        /* enum cluster_cause of its last strain */
    uint8_t cut_from;
    bool serves; /* it is live, and asks for that incarnation's lease */
};

struct health {
    uint32_t lease_ms;
    uint64_t stepped_ms;
    struct health_node nodes[CLUSTER_NODES_MAX + 1];
    struct health_mark { /* a ring: when a majority had applied `index` */
        uint64_t index, at_ms;
    } marks[HEALTH_MARKS];
    uint64_t mark_count;

    /* The results of health_step(). */
    struct health_verdict verdict;
    uint64_t reporting; /* nodes with a recent report */
    uint64_t serving;   /* those of them that serve and are not omitted */
    uint64_t healthy;   /* those of them that are not strained at all */
    uint64_t omissible; /* those of them that a full disk would get omitted */
    uint64_t due;       /* nodes to drop now; see health_drop() */

    uint64_t omitted, dropped;
    uint64_t unpaced;      /* omitted from the pacing of background work */
    uint64_t late;         /* a pause would help them to catch up */
    uint64_t memory_binds; /* their memory counts although they are omitted */
    uint64_t strain_rises, strain_stays, busy_rises, busy_stays;
};

/* Starts a term. Nodes that the previous leader omitted stay omitted. */
void health_init(struct health *h, const struct cluster_health *previous,
                 uint32_t lease_ms, uint64_t now_ms);

/* Records a node's report, or the leader's own. `round_trip_ms` is the node's
 * distance from the leader, which does not count as lateness. */
void health_note(struct health *h, uint64_t node, const struct health_report *r,
                 bool serves, uint32_t round_trip_ms, uint64_t voters,
                 uint64_t now_ms);

/* Records that `node` is kept out because it cannot reach `peer`. */
void health_note_cut(struct health *h, uint64_t node, uint64_t peer,
                     uint64_t now_ms);

/* Advances the counters and updates the results. `reports` is indexed by node
 * id. Call it after every report, and a few times a second. */
void health_step(struct health *h, const struct resource_report *reports,
                 uint64_t voters, uint64_t now_ms);

/* As resource_summarize(), without the omitted nodes and with the late ones. */
void health_summarize(const struct health *h, struct resource_summary *s,
                      const struct resource_report *reports, uint64_t voters,
                      uint64_t live);

/* The caller has stopped renewing the lease of a node in `due`. */
void health_drop(struct health *h, uint64_t node);

/* The node has opened a new incarnation, which starts with clean counters. */
void health_forget(struct health *h, uint64_t node);

#endif
