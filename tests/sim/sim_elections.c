/* The leader fails again and again while each sync takes up to a second. */
#include "tests/sim/sim_world.h"

#include "cluster/core/internal.h"

#define SYNC_MAX_MS 1000U
#define ROUNDS      3U
#define STEP_MS     50U
#define SETTLE_MS   60000U
/* Until a new leader has committed an entry. */
#define RECOVERY_MS    5000U
#define RECOVERY_SYNCS 30U

static bool commits_after(struct sim *s, uint64_t term)
{
    const struct sim_node *leader = sim_leader(s);
    return leader != NULL && leader->core->term > term && leader->core->ready;
}

static bool settle(struct sim *s)
{
    for (unsigned ms = 0; ms < SETTLE_MS && !s->failed; ms += STEP_MS) {
        if (sim_check_converged(s)) {
            return true;
        }
        sim_advance(s, s->now + (uint64_t)STEP_MS * SIM_MS);
    }
    sim_fail("not all nodes serve");
    return false;
}

/* In every other round, the disks differ. Returns the longest sync. */
static uint64_t slow_disks_down(struct sim *s)
{
    uint64_t sync_ms = (1 + sim_below(s, 10)) * SYNC_MAX_MS / 10;
    bool equal = sim_below(s, 2) == 0;
    for (unsigned id = 1; id <= s->opt.nodes; id++) {
        s->nodes[id].sync_us =
            sync_ms * SIM_MS * (equal ? 2 : sim_below(s, 3)) / 2;
    }
    return sync_ms;
}

static void replace_leader(struct sim *s)
{
    struct sim_node *leader = sim_leader(s);
    uint64_t term = leader->core->term;
    uint64_t sync_ms = slow_disks_down(s);
    uint64_t limit_ms = RECOVERY_MS + RECOVERY_SYNCS * sync_ms;
    uint64_t began_us = s->now;
    sim_node_crash(leader, sim_below(s, 2) == 0);
    uint64_t down_ms = sim_below(s, 2) == 0 ? sim_below(s, 3000) : limit_ms;
    sim_schedule(s, down_ms * SIM_MS,
                 (struct sim_event){.kind = SIM_START, .node = leader->id});
    while (!commits_after(s, term) && !s->failed) {
        if (s->now > began_us + limit_ms * SIM_MS) {
            sim_fail("no leader after %d ms with syncs of %d ms", (int)limit_ms,
                     (int)sync_ms);
        }
        sim_advance(s, s->now + (uint64_t)STEP_MS * SIM_MS);
    }
    sim_trace(s, "recovered in %d ms with syncs of %d ms",
              (int)((s->now - began_us) / SIM_MS), (int)sync_ms);
    for (unsigned id = 1; id <= s->opt.nodes; id++) {
        s->nodes[id].sync_us = 0;
    }
}

void sim_elections_drive(struct sim *s)
{
    sim_begin(s);
    s->calm = true;
    s->bootstrap_n = s->opt.nodes;
    s->replicas = 0;
    s->disk_max = UINT64_C(2) * SIM_MS;
    for (unsigned round = 0; settle(s) && round < ROUNDS; round++) {
        replace_leader(s);
    }
}
