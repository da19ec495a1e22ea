#include "base/saturating.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/internal.h"

#define NS_PER_MS UINT64_C(1000000)

/* Rounded up, so that the rate is never exceeded. */
static uint64_t interval_ns(const struct group *g)
{
    uint64_t period_ns = NS_PER_MS * 1000 * g->policy.rate_period_s;
    uint64_t messages = g->policy.rate_messages;
    return (period_ns + messages - 1) / messages;
}

static uint64_t next_slot_ns(const struct group *g)
{
    return g->gate.slot_ns + interval_ns(g);
}

static bool has_rate(const struct group *g)
{
    return g->durable && g->policy.rate_messages != 0;
}

static bool is_early(const struct groups *gs, const struct group *g)
{
    return has_rate(g) && g->gate.slot_ns != 0 &&
           next_slot_ns(g) > gs->now_ms * NS_PER_MS;
}

static bool is_at_max_inflight(const struct group *g)
{
    return g->durable && g->policy.max_inflight != 0 &&
           group_inflight(g) >= g->policy.max_inflight;
}

bool groups_gate_is_paused(const struct group *g)
{
    return g->durable && g->policy.paused;
}

bool groups_gate_delays(const struct group *g)
{
    return groups_gate_is_paused(g) || g->gate.wake_ms != 0 ||
           g->gate.release_ms != 0;
}

bool groups_gate_is_closed(const struct group *g)
{
    return groups_gate_delays(g) || is_at_max_inflight(g);
}

enum wait_reason groups_gate_reason(const struct groups *gs,
                                    const struct group *g)
{
    if (groups_gate_is_paused(g)) {
        return WAIT_PAUSED;
    }
    if (is_at_max_inflight(g)) {
        return WAIT_MAX_INFLIGHT;
    }
    if (is_early(gs, g)) {
        return WAIT_RATE_LIMIT;
    }
    return g->gate.release_ms != 0 ? WAIT_RETRY_DELAY : WAIT_NONE;
}

bool groups_gate_admits(const struct groups *gs, const struct group *g)
{
    return groups_gate_reason(gs, g) == WAIT_NONE;
}

uint32_t groups_gate_interval_ms(const struct group *g)
{
    return has_rate(g) && g->waiting.count > 0
               ? (uint32_t)((interval_ns(g) + NS_PER_MS - 1) / NS_PER_MS)
               : 0;
}

/* A rate that wake-ups can space evenly uses earlier slots only to make up for
 * a late wake-up. A higher one sends its jobs in bursts anyway. */
static bool is_even(const struct groups *gs, const struct group *g)
{
    return gs->level >= EVEN_RATE_LEVEL &&
           interval_ns(g) > GATE_WAKE_MS * NS_PER_MS;
}

void groups_gate_pass(struct groups *gs, struct group *g, uint64_t published_ms)
{
    if (!has_rate(g)) {
        return;
    }
    uint64_t oldest_ms =
        gs->now_ms > GATE_BURST_MS ? gs->now_ms - GATE_BURST_MS : 1;
    uint64_t oldest_ns = oldest_ms * NS_PER_MS;
    uint64_t slot_ns = g->gate.slot_ns != 0 ? next_slot_ns(g) : 0;
    if (is_even(gs, g)) {
        uint64_t from_ms = slot_ns < oldest_ns
                               ? gs->now_ms
                               : min_u64(published_ms, gs->now_ms);
        oldest_ns = max_u64(oldest_ns, from_ms * NS_PER_MS);
    }
    rows_touch(gs->rows, &g->row);
    g->gate.slot_ns = max_u64(slot_ns, oldest_ns);
}

void groups_gate_refund(struct groups *gs, struct group *g)
{
    if (has_rate(g)) {
        uint64_t ns = interval_ns(g);
        rows_touch(gs->rows, &g->row);
        g->gate.slot_ns = g->gate.slot_ns > ns ? g->gate.slot_ns - ns : 0;
    }
}

/* 0 unless the rate is what keeps a job from a member. */
static uint64_t wake_time_ms(const struct groups *gs, const struct group *g)
{
    if (!is_early(gs, g) || g->waiting.count == 0 || g->online == 0 ||
        g->policy.paused || is_at_max_inflight(g)) {
        return 0;
    }
    uint64_t slot_ms = (next_slot_ns(g) + NS_PER_MS - 1) / NS_PER_MS;
    uint64_t soonest_ms = gs->now_ms + GATE_WAKE_MS;
    return slot_ms > soonest_ms ? slot_ms : soonest_ms;
}

void groups_gate_review(struct groups *gs, struct group *g)
{
    uint64_t wake_ms = wake_time_ms(gs, g);
    bool keep =
        g->gate.wake_ms == 0 ? wake_ms == 0 : wake_ms >= g->gate.wake_ms;
    if (!keep) {
        rows_touch(gs->rows, &g->row);
        g->gate.wake_ms = wake_ms;
        groups_group_arm(gs, g);
    }
}

void groups_gate_wake_in(struct groups *gs, struct group *g, uint64_t delay_ms)
{
    rows_touch(gs->rows, &g->row);
    g->gate.wake_ms = gs->now_ms + delay_ms;
    groups_group_arm(gs, g);
}

void groups_gate_wake(struct groups *gs, struct group *g)
{
    if (g->gate.wake_ms != 0 && g->gate.wake_ms <= gs->now_ms) {
        rows_touch(gs->rows, &g->row);
        g->gate.wake_ms = 0;
    }
}
