#include "cluster/core/health.h"

#include "base/planted.h"
#include "base/saturating.h"

#include <assert.h>

/* A longer gap between two steps is the leader's own stall. */
#define STEP_MAX_MS 250u
/* Each limit grows by twice the majority's stall, up to this. */
#define ALLOWANCE_MAX_MS 10000u
#define COUNTER_MAX_MS   (HEALTH_OMIT_MS + HEALTH_DROP_MS)
/* Longer than the cycle of a node that is admitted and dropped again because
 * only its workers cannot connect. */
#define CUT_SHOWN_MS 5000u

_Static_assert((HEALTH_MARKS - 1) * HEALTH_MARK_MS > HEALTH_LATE_MAX_MS,
               "the marks must reach back to the largest limit");

enum {
    REPORT_SUSPENDED = 1,
    REPORT_RECEIVING = 2,
    REPORT_SATURATED = 4,
    REPORT_NO_ROOM = 8
};
enum { VERDICT_ACTIVE = 1, VERDICT_NEEDS_ALL = 2, VERDICT_STALLS = 4 };

/* ---- encoding */

/* A later version may know more causes. */
static uint8_t read_cause(struct reader *in)
{
    uint8_t cause = reader_u8(in);
    return cause < CLUSTER_CAUSES ? cause : CLUSTER_CAUSE_LATE;
}

void health_report_encode(const struct health_report *r, struct buf *out)
{
    buf_add_u64(out, r->applied);
    buf_add_u32(out, r->write_ms);
    buf_add_u32(out, r->stall_ms);
    buf_add_u32(out, r->quorum_ms);
    buf_add_u8(out, r->cause);
    buf_add_u8(out, (uint8_t)((r->suspended ? REPORT_SUSPENDED : 0) |
                              (r->receiving ? REPORT_RECEIVING : 0) |
                              (r->saturated ? REPORT_SATURATED : 0) |
                              (r->no_room ? REPORT_NO_ROOM : 0)));
}

void health_report_decode(struct health_report *r, struct reader *in)
{
    *r = (struct health_report){0};
    r->applied = reader_u64(in);
    r->write_ms = reader_u32(in);
    r->stall_ms = reader_u32(in);
    r->quorum_ms = reader_u32(in);
    r->cause = read_cause(in);
    uint8_t flags = reader_u8(in);
    r->suspended = (flags & REPORT_SUSPENDED) != 0;
    r->receiving = (flags & REPORT_RECEIVING) != 0;
    r->saturated = (flags & REPORT_SATURATED) != 0;
    r->no_room = (flags & REPORT_NO_ROOM) != 0;
}

void health_verdict_encode(const struct health_verdict *v, struct buf *out)
{
    buf_add_u8(out, (uint8_t)((v->active ? VERDICT_ACTIVE : 0) |
                              (v->needs_all ? VERDICT_NEEDS_ALL : 0) |
                              (v->stalls ? VERDICT_STALLS : 0)));
    buf_add_u64(out, v->lagging);
    buf_add_u64(out, v->strained);
    buf_add_u64(out, v->nodes.omitted);
    buf_add_u64(out, v->nodes.dropped);
    buf_add_u64(out, v->nodes.degraded);
    CLUSTER_FOREACH_NODE (id, v->nodes.degraded) {
        buf_add_u8(out, v->nodes.causes[id]);
        buf_add_u8(out, v->nodes.cut_from[id]);
    }
}

void health_verdict_decode(struct health_verdict *v, struct reader *in)
{
    *v = (struct health_verdict){0};
    uint8_t flags = reader_u8(in);
    v->active = (flags & VERDICT_ACTIVE) != 0;
    v->needs_all = (flags & VERDICT_NEEDS_ALL) != 0;
    v->stalls = (flags & VERDICT_STALLS) != 0;
    v->lagging = reader_u64(in);
    v->strained = reader_u64(in);
    v->nodes.omitted = reader_u64(in);
    v->nodes.dropped = reader_u64(in);
    v->nodes.degraded = reader_u64(in);
    CLUSTER_FOREACH_NODE (id, v->nodes.degraded) {
        v->nodes.causes[id] = read_cause(in);
        v->nodes.cut_from[id] = reader_u8(in);
        in->failed = in->failed || v->nodes.cut_from[id] > CLUSTER_NODES_MAX;
    }
}

/* ---- reports */

static bool has(uint64_t nodes, uint64_t id)
{
    return (nodes & CLUSTER_NODE_BIT(id)) != 0;
}

static uint64_t bit_if(bool condition, uint64_t id)
{
    return condition ? CLUSTER_NODE_BIT(id) : 0;
}

static bool is_majority(uint64_t nodes, uint64_t voters)
{
    return 2 * __builtin_popcountll(nodes & voters) >
           __builtin_popcountll(voters);
}

void health_init(struct health *h, const struct cluster_health *previous,
                 uint32_t lease_ms, uint64_t now_ms)
{
    *h = (struct health){.lease_ms = lease_ms,
                         .stepped_ms = now_ms,
                         .omitted = previous->omitted};
    CLUSTER_FOREACH_NODE (id, previous->omitted) {
        h->nodes[id].strain_ms = HEALTH_OMIT_MS;
        h->nodes[id].cause = previous->causes[id];
    }
}

/* The highest index that a majority of the voters has applied. */
static uint64_t majority_applied(const struct health *h, uint64_t voters)
{
    uint64_t best = 0;
    CLUSTER_FOREACH_NODE (id, voters) {
        uint64_t index = h->nodes[id].report.applied;
        uint64_t reached = 0;
        CLUSTER_FOREACH_NODE (other, voters) {
            reached |= bit_if(h->nodes[other].report.applied >= index, other);
        }
        best = index > best && is_majority(reached, voters) ? index : best;
    }
    return best;
}

/* `age` 0 is the latest mark. */
static const struct health_mark *mark_at(const struct health *h, uint64_t age)
{
    assert(age < min_u64(h->mark_count, HEALTH_MARKS));
    return &h->marks[(h->mark_count - 1 - age) % HEALTH_MARKS];
}

static void mark_progress(struct health *h, uint64_t voters, uint64_t now_ms)
{
    const struct health_mark *last = h->mark_count > 0 ? mark_at(h, 0) : NULL;
    if (last != NULL && now_ms < last->at_ms + HEALTH_MARK_MS) {
        return;
    }
    uint64_t index = majority_applied(h, voters);
    if (last == NULL || index > last->index) {
        h->marks[h->mark_count++ % HEALTH_MARKS] =
            (struct health_mark){.index = index, .at_ms = now_ms};
    }
}

/* For how long the majority has been beyond this index. */
static uint64_t lateness(const struct health *h, uint64_t applied,
                         uint64_t now_ms)
{
    uint64_t since_ms = now_ms;
    uint64_t count = min_u64(h->mark_count, HEALTH_MARKS);
    for (uint64_t age = 0; age < count && mark_at(h, age)->index > applied;
         age++) {
        since_ms = mark_at(h, age)->at_ms;
    }
    return now_ms - since_ms;
}

void health_note(struct health *h, uint64_t node, const struct health_report *r,
                 bool serves, uint32_t round_trip_ms, uint64_t voters,
                 uint64_t now_ms)
{
    assert(node >= 1 && node <= CLUSTER_NODES_MAX);
    struct health_node *n = &h->nodes[node];
    if (r->applied > n->report.applied) {
        n->advanced_ms = now_ms;
    }
    n->report = *r;
    n->reported_ms = now_ms;
    n->serves = serves;
    mark_progress(h, voters, now_ms);
    uint64_t late_ms = lateness(h, r->applied, now_ms);
    if (late_ms < HEALTH_LATE_MAX_MS) {
        late_ms -= min_u64(late_ms, min_u64(round_trip_ms, h->lease_ms));
    }
    n->late_ms = (uint32_t)min_u64(late_ms, UINT32_MAX);
}

void health_note_cut(struct health *h, uint64_t node, uint64_t peer,
                     uint64_t now_ms)
{
    assert(node >= 1 && node <= CLUSTER_NODES_MAX);
    assert(peer >= 1 && peer <= CLUSTER_NODES_MAX);
    h->nodes[node].cut_from = (uint8_t)peer;
    h->nodes[node].cut_ms = now_ms + CUT_SHOWN_MS;
}

/* ---- the rule */

/* In which respects a majority of the voters is healthy. */
struct majority {
    bool fast;
    bool fast_with_disk; /* and it has disk space */
    bool memory_ample;   /* it could take over a voter's clients */
    bool memory_enough;
    uint32_t allowance_ms;
};

/* Twice the longest stall within the majority that stalls least. */
static uint32_t allowance(const struct health *h, uint64_t voters)
{
    uint64_t best = ALLOWANCE_MAX_MS;
    CLUSTER_FOREACH_NODE (id, voters & h->reporting) {
        uint64_t stall_ms = h->nodes[id].report.stall_ms;
        uint64_t within = 0;
        CLUSTER_FOREACH_NODE (other, voters & h->reporting) {
            within |=
                bit_if(h->nodes[other].report.stall_ms <= stall_ms, other);
        }
        best = is_majority(within, voters) ? min_u64(best, 2 * stall_ms) : best;
    }
    return (uint32_t)best;
}

static void find_reporting(struct health *h, uint64_t now_ms)
{
    h->reporting = 0;
    h->serving = 0;
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        const struct health_node *n = &h->nodes[id];
        if (n->reported_ms != 0 && now_ms - n->reported_ms <= h->lease_ms) {
            h->reporting |= CLUSTER_NODE_BIT(id);
            h->serving |= bit_if(n->serves && !n->report.suspended, id);
        }
    }
}

static struct majority find_majority(struct health *h,
                                     const struct resource_report *reports,
                                     uint64_t voters)
{
    uint64_t fast = 0;
    uint64_t disk = 0;
    uint64_t ample = 0;
    uint64_t enough = 0;
    CLUSTER_FOREACH_NODE (id, h->serving) {
        const struct resource_report *r = &reports[id];
        const struct health_node *n = &h->nodes[id];
        fast |= bit_if(!r->busy && !r->behind && !n->report.saturated &&
                           n->late_ms < HEALTH_LAG_MS &&
                           n->report.write_ms < HEALTH_WRITE_MS,
                       id);
        disk |= bit_if(!r->disk_low, id);
        ample |= bit_if(!r->memory_high && !r->memory_low, id);
        enough |= bit_if(!r->memory_low, id);
    }
    h->healthy = fast & disk & enough;
    h->omissible = is_majority(disk, voters) ? h->serving : 0;
    return (struct majority){.fast = is_majority(fast, voters),
                             .fast_with_disk = is_majority(fast & disk, voters),
                             .memory_ample = is_majority(ample, voters),
                             .memory_enough = is_majority(enough, voters),
                             .allowance_ms = allowance(h, voters)};
}

/* One node, compared with the majority. */
struct strain {
    bool busy;       /* background work would wait for it */
    bool slow;       /* publishers would, or its disk hangs */
    bool outpaced;   /* the majority does not share its kind of slowness */
    bool small;      /* it is low on memory, and the majority is not */
    bool overdue;    /* barriers have waited for it for too long */
    uint8_t slow_by; /* enum cluster_cause */
};

static bool is_advancing(const struct health_node *n)
{
    return n->reported_ms - n->advanced_ms < HEALTH_LATE_MS;
}

static struct strain measure_strain(const struct health *h, uint64_t id,
                                    const struct resource_report *r,
                                    const struct majority *m, bool votes)
{
    const struct health_node *n = &h->nodes[id];
    bool hangs = n->report.write_ms >= HEALTH_WRITE_MS + m->allowance_ms;
    /* One entry can take long on a slow link, although the node keeps up. */
    bool excused = n->report.receiving && !is_advancing(n);
    uint32_t late_ms = excused ? 0 : n->late_ms;
    /* After several such entries, the counter decides whether it is too slow.
     */
    bool spared = n->report.receiving && !has(h->omitted, id);
    uint64_t limit_ms = (uint64_t)h->lease_ms + HEALTH_MARK_MS;
    limit_ms = limit_ms > HEALTH_LATE_MIN_MS ? limit_ms : HEALTH_LATE_MIN_MS;

    /* It refuses its publishers, and only dropping out gets it a snapshot. */
    bool stuck = r->snapshot_room != 0;

    struct strain s = {
        .slow = r->behind || hangs || stuck || late_ms >= HEALTH_LATE_MS,
        .outpaced = r->disk_low ? m->fast_with_disk : m->fast,
        /* The others need spare memory for a voter's clients. */
        .small = r->memory_low && (votes ? m->memory_ample : m->memory_enough),
        .overdue =
            n->late_ms >= HEALTH_LATE_MAX_MS ||
            (m->fast && !spared && late_ms >= limit_ms + m->allowance_ms),
        .slow_by = CLUSTER_CAUSE_LATE,
    };
    s.busy = s.slow || r->busy || n->late_ms >= HEALTH_LAG_MS;
    if (r->disk_low) {
        s.slow_by = CLUSTER_CAUSE_DISK_FULL;
    } else if (r->behind || n->report.write_ms >= HEALTH_LATE_MS) {
        s.slow_by = CLUSTER_CAUSE_DISK_SLOW;
    }
    return s;
}

static uint32_t advance(uint32_t counter_ms, bool rises, bool stays,
                        uint64_t elapsed_ms, uint64_t max_ms)
{
    if (rises) {
        return (uint32_t)min_u64(counter_ms + elapsed_ms, max_ms);
    }
    return stays ? counter_ms
                 : counter_ms - (uint32_t)min_u64(counter_ms, elapsed_ms);
}

/* The time since the last step counts as what that step found. */
static void advance_counters(struct health *h, uint32_t allowance_ms,
                             uint64_t now_ms)
{
    uint64_t elapsed_ms = min_u64(now_ms - h->stepped_ms, STEP_MAX_MS);
    uint32_t omit_ms = HEALTH_OMIT_MS + allowance_ms;
    h->stepped_ms = now_ms;
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        struct health_node *n = &h->nodes[id];
        n->strain_ms = advance(n->strain_ms, has(h->strain_rises, id),
                               has(h->strain_stays, id), elapsed_ms,
                               COUNTER_MAX_MS + allowance_ms);
        n->busy_ms = advance(n->busy_ms, has(h->busy_rises, id),
                             has(h->busy_stays, id), elapsed_ms, omit_ms);
        h->omitted |= bit_if(n->strain_ms >= omit_ms, id);
        h->omitted &= ~bit_if(n->strain_ms == 0, id);
        h->unpaced |= bit_if(n->busy_ms >= omit_ms, id);
        h->unpaced &= ~bit_if(n->busy_ms == 0, id);
    }
}

static void assess(struct health *h, uint64_t id,
                   const struct resource_report *r, const struct majority *m,
                   bool votes)
{
    struct health_node *n = &h->nodes[id];
    const struct strain s = measure_strain(h, id, r, m, votes);
    bool holds_back =
        (s.small && !PLANTED(wait_for_small)) || (s.slow && s.outpaced);
    h->verdict.strained |= bit_if(holds_back || s.overdue || r->memory_low, id);
    if (!n->serves || has(h->dropped, id)) {
        return;
    }
    if (n->report.suspended) { /* by the previous leader */
        n->cause = n->report.cause;
    } else if (holds_back || s.overdue) {
        n->cause = s.small ? CLUSTER_CAUSE_MEMORY : s.slow_by;
    }
    /* Load on the majority must not readmit a node that is still strained. */
    bool omitted = has(h->omitted, id);
    h->strain_rises |= bit_if(holds_back, id);
    h->strain_stays |= bit_if(omitted && (s.slow || r->memory_low), id);
    h->busy_rises |= bit_if(s.busy && m->fast, id);
    h->busy_stays |= bit_if(s.busy && has(h->unpaced, id), id);
    h->memory_binds |= bit_if(r->memory_low && !s.small, id);
    h->late |= bit_if(n->late_ms >= HEALTH_LATE_MS && is_advancing(n), id);
    h->verdict.lagging |= bit_if(n->late_ms >= HEALTH_LAG_MS, id);

    bool lasting = n->strain_ms >= COUNTER_MAX_MS + m->allowance_ms;
    bool exhausted = omitted && s.small && r->memory_full;
    h->due |= bit_if(n->report.suspended || s.overdue || exhausted ||
                         (lasting && holds_back),
                     id);
}

static void describe(struct health *h, uint64_t now_ms)
{
    struct cluster_health *out = &h->verdict.nodes;
    out->omitted = h->omitted;
    CLUSTER_FOREACH_NODE (id, h->reporting) {
        const struct health_node *n = &h->nodes[id];
        uint8_t cause = n->report.cause;
        if (!n->report.suspended && has(h->omitted | h->dropped, id)) {
            cause = n->cause;
        } else if (!n->report.suspended && now_ms < n->cut_ms) {
            cause = CLUSTER_CAUSE_LINK;
            out->cut_from[id] = n->cut_from;
        }
        out->causes[id] = cause;
        out->degraded |= bit_if(cause != CLUSTER_CAUSE_NONE, id);
        out->dropped |= bit_if(n->report.suspended || has(h->dropped, id) ||
                                   cause == CLUSTER_CAUSE_LINK,
                               id);
    }
}

/* Nodes of an older version count here: they serve as well as any. */
static bool lacks_majority(const struct health *h, uint64_t voters,
                           uint64_t now_ms)
{
    uint64_t serving = 0;
    CLUSTER_FOREACH_NODE (id, voters & ~h->dropped) {
        const struct health_node *n = &h->nodes[id];
        serving |= bit_if(n->serves && !n->report.suspended &&
                              now_ms - n->reported_ms <= h->lease_ms,
                          id);
    }
    return !is_majority(serving, voters);
}

void health_step(struct health *h, const struct resource_report *reports,
                 uint64_t voters, uint64_t now_ms)
{
    assert(now_ms >= h->stepped_ms);
    find_reporting(h, now_ms);
    advance_counters(h, allowance(h, voters), now_ms);
    h->serving &= ~(h->omitted | h->dropped);
    const struct majority m = find_majority(h, reports, voters);
    h->verdict =
        (struct health_verdict){.active = is_majority(h->reporting, voters),
                                .needs_all = lacks_majority(h, voters, now_ms)};
    h->due = h->late = h->memory_binds = 0;
    h->strain_rises = h->strain_stays = h->busy_rises = h->busy_stays = 0;
    CLUSTER_FOREACH_NODE (id, h->reporting) {
        assess(h, id, &reports[id], &m, has(voters, id));
    }
    describe(h, now_ms);
}

void health_summarize(const struct health *h, struct resource_summary *s,
                      const struct resource_report *reports, uint64_t voters,
                      uint64_t live)
{
    uint64_t counted = live & ~(h->omitted | h->dropped);
    resource_summarize(s, reports, voters, counted, h->omissible);
    s->behind |= h->late & counted;
    s->busy = (s->busy | (h->verdict.lagging & counted)) & ~h->unpaced;
    s->memory_low |= h->memory_binds & live & ~h->dropped;
}

void health_drop(struct health *h, uint64_t node)
{
    assert(has(h->due, node));
    h->dropped |= CLUSTER_NODE_BIT(node);
}

void health_forget(struct health *h, uint64_t node)
{
    assert(node >= 1 && node <= CLUSTER_NODES_MAX);
    uint64_t others = ~CLUSTER_NODE_BIT(node);
    struct health_node *n = &h->nodes[node];
    n->strain_ms = n->busy_ms = n->late_ms = 0;
    n->serves = false;
    h->omitted &= others;
    h->dropped &= others;
    h->unpaced &= others;
    h->strain_rises &= others;
    h->busy_rises &= others;
}
