/* The leader's use of the voters' wall clocks. */
#include "base/time/calendar.h"
#include "cluster/core/internal.h"

#include <stdlib.h>

enum {
    CLOCKS_WAIT = 5000,   /* ms for those that are not there yet */
    CLOCKS_READ = 500,    /* ms until others' clocks are known well */
    CLOCKS_REREAD = 1500, /* ms for busy nodes to send a prompt reading */
    IDLE_STAMP_MS = 60000,
};

static struct cluster_calendar calendar_of(const struct core *c)
{
    return c->events->calendar != NULL
               ? c->events->calendar(c->ctx, time_now(&c->time, c->now))
               : (struct cluster_calendar){0};
}

static size_t majority_of(const struct core *c)
{
    return (size_t)__builtin_popcountll(consensus_voters(c->raft)) / 2 + 1;
}

/* The readings that arrived after `since`, without the calendar's skew. False
 * unless they are a majority. */
static bool read_walls(const struct core *c, uint64_t since,
                       struct time_samples *out)
{
    uint64_t voters = consensus_voters(c->raft);
    uint64_t recent = 0;
    CLUSTER_FOREACH_NODE (id, voters) {
        if (id == c->opt.id || c->lessor.nodes[id].asked > since) {
            recent |= CLUSTER_NODE_BIT(id);
        }
    }
    int64_t skew_ms = calendar_of(c).skew_ms;
    (void)lessor_walls(&c->lessor, recent, c->opt.id,
                       (int64_t)(c->wall - c->now), c->now, out);
    out->own_ms -= skew_ms;
    for (size_t i = 0; i < out->n; i++) {
        out->wall_offset_ms[i] -= skew_ms;
    }
    return out->n >= majority_of(c);
}

/* Of two clocks that disagree nobody can say which is wrong: the others are
 * waited for, but not for ever. */
static bool clocks_suffice(const struct core *c, uint64_t voters,
                           const struct time_samples *walls)
{
    bool all = walls->n == (size_t)__builtin_popcountll(voters);
    return !time_apart(walls) ||
           c->now - c->lead_since >= (all ? CLOCKS_READ : CLOCKS_WAIT);
}

/* A reading that arrives late looks like a clock that is behind. Cluster time
 * would start behind as well, and jump forward after the next full restart, so
 * that delayed messages fire early. Later readings are therefore awaited. */
static bool awaits_readings(struct core *c, struct time_samples *walls)
{
    if (c->readings_since == 0) {
        c->readings_since = c->now;
    }
    return time_seems_behind(walls) &&
           c->now - c->readings_since < CLOCKS_REREAD;
}

/* A leader that never heard of cluster time (it just started) takes it from a
 * majority, which has it unless all were stopped. */
bool core_clocks_find_time(struct core *c)
{
    if (c->time.known) {
        return true;
    }
    uint64_t voters = consensus_voters(c->raft);
    struct time_samples walls;
    if (!read_walls(c, 0, &walls)) {
        return false;
    }
    bool found = false;
    int64_t best = 0;
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        const struct lessee *n = &c->lessor.nodes[id];
        if (n->asked != 0 && n->time_known &&
            (!found || n->time_offset > best)) {
            found = true;
            best = n->time_offset;
        }
    }
    if (found) {
        time_adopt(&c->time, best);
    } else if (!awaits_readings(c, &walls) &&
               clocks_suffice(c, voters, &walls)) {
        time_restart(&c->time, &walls, c->now, calendar_of(c));
    }
    return c->time.known;
}

static bool is_new_step(const struct core *c, int64_t step_ms)
{
    return c->lessor.step.known &&
           llabs(step_ms - c->lessor.step.ms) > CALENDAR_STEP_MIN_MS;
}

/* An outdated reading and one wrong clock can look like a majority. So a new
 * step counts only when later readings demand it too. */
static void note_step(struct core *c, struct time_samples *walls)
{
    int64_t step_ms = time_distance(&c->time, walls, majority_of(c));
    if (is_new_step(c, step_ms)) {
        c->lessor.step.since = c->now;
    }
    c->lessor.step.ms = step_ms;
    c->lessor.step.known = true;
}

void core_clocks_tick(struct core *c, bool may_append)
{
    struct time_samples walls;
    if (read_walls(c, 0, &walls)) {
        time_slew(&c->time, &walls, c->now);
        note_step(c, &walls);
    }
    /* After a restart, all time since the last stamp looks like an outage. */
    if (may_append && c->held_since == 0 && !c->reports[c->opt.id].disk_low &&
        time_now(&c->time, c->now) - c->time.last >= IDLE_STAMP_MS) {
        (void)core_lead_mark(c);
    }
}

bool core_clocks(const struct core *c, struct cluster_clocks *out)
{
    struct time_samples walls;
    if (!core_is_leader(c) || !c->ready ||
        !read_walls(c, c->lessor.step.since, &walls)) {
        return false;
    }
    *out = (struct cluster_clocks){
        .step_ms = time_distance(&c->time, &walls, majority_of(c)),
        .outage_at_ms = c->time.outage_at};
    return !is_new_step(c, out->step_ms);
}

int64_t core_time_offset(const struct core *c)
{
    if (c->time.known) {
        return time_offset(&c->time);
    }
    /* An unchecked clock must not put this node's timers into the future. */
    return (int64_t)((c->time.last != 0 ? c->time.last : c->wall) - c->now);
}

int64_t core_clock_ahead(const struct core *c)
{
    if (!c->time.known) {
        return 0;
    }
    return (int64_t)(c->wall - c->now) - core_time_offset(c) -
           calendar_of(c).skew_ms;
}
