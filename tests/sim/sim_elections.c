/* The leader fails again and again while each sync takes up to a second. Then
 * it falls silent, and at last the leadership moves beside a distant node. */
#include "tests/sim/sim_world.h"

#include "cluster/core/internal.h"

#define SYNC_MAX_MS 1000U
#define ROUNDS      3U
#define STEP_MS     50U
#define SETTLE_MS   60000U
/* Until a new leader has committed an entry. */
#define RECOVERY_MS    5000U
#define RECOVERY_SYNCS 30U
/* For a tick and a lease request, with the rare delays of 80 ms. */
#define DOWN_SLACK_MS 300U
/* For these and the commit, apart from the rare stalls of the disks. */
#define COMMIT_SLACK_MS 350U
#define DISTANCE_MAX_MS 200U /* one way */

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

static void advance_ms(struct sim *s, uint64_t ms)
{
    sim_advance(s, s->now + ms * SIM_MS);
}

/* The links stay up. */
static void set_silent(struct sim *s, uint64_t id, bool silent)
{
    for (unsigned peer = 1; peer <= s->opt.nodes; peer++) {
        s->links[id][peer].cut = silent;
        s->links[peer][id].cut = silent;
    }
}

/* Whether the leader has at least proposed that this incarnation is down. */
static bool is_proposed_down(struct sim *s, uint64_t id, uint64_t incarnation)
{
    const struct sim_node *leader = sim_leader(s);
    return s->closed[id] >= incarnation ||
           (leader != NULL &&
            (leader->core->downs & CLUSTER_NODE_BIT(id)) != 0);
}

/* sim_check_lease() fails the run if the leader is declared down too early. One
 * that is cut off soon resigns, but one whose cluster thread hangs leaves its
 * workers the whole lease. */
static void silence_leader(struct sim *s)
{
    struct sim_node *old = sim_leader(s);
    uint64_t incarnation = old->incarnation;
    uint64_t term = old->core->term;
    uint64_t due_ms = old->core->opt.lease_ms;
    uint64_t earlier_stalls_us = s->log_stalls_us;
    uint64_t ms = 0;
    old->paused = sim_below(s, 2) == 0;
    set_silent(s, old->id, true);
    for (; s->closed[old->id] < incarnation && !s->failed; ms += STEP_MS) {
        if (ms > due_ms && ms < RECOVERY_MS && !commits_after(s, term)) {
            due_ms = ms; /* the election takes longer than the lease */
        }
        if (ms > due_ms + DOWN_SLACK_MS &&
            !is_proposed_down(s, old->id, incarnation)) {
            sim_fail("a silent leader is still live after %d ms", (int)ms);
        }
        uint64_t stalled_ms = (s->log_stalls_us - earlier_stalls_us) / SIM_MS;
        if (ms > due_ms + COMMIT_SLACK_MS + stalled_ms) {
            sim_fail("the end of a silent leader is not committed");
        }
        advance_ms(s, STEP_MS);
    }
    sim_trace(s, "a silent leader was down after %d ms", (int)ms);
    set_silent(s, old->id, false);
    sim_schedule(s, 1,
                 (struct sim_event){
                     .kind = SIM_RESUME, .node = old->id, .life = old->life});
}

static void expect_live(const struct sim_node *n, uint64_t incarnation)
{
    if (n->sim->closed[n->id] >= incarnation) {
        sim_fail("distant node %d was declared down", (int)n->id);
    }
}

/* A distant node hands the leadership over, and then outlives its successor. */
static void spare_distant_node(struct sim *s)
{
    struct sim_node *distant = sim_leader(s);
    uint64_t incarnation = distant->incarnation;
    distant->distance_us = (1 + sim_below(s, DISTANCE_MAX_MS)) * SIM_MS;
    advance_ms(s, sim_below(s, RECOVERY_MS));
    sim_turn_begin(distant);
    (void)core_transfer(distant->core, 0); /* it may have handed over already */
    sim_turn_end(distant);
    advance_ms(s, RECOVERY_MS);
    const struct sim_node *leader = sim_leader(s);
    if (leader != NULL && leader != distant) {
        set_silent(s, leader->id, true);
        advance_ms(s, RECOVERY_MS);
        set_silent(s, leader->id, false);
    }
    expect_live(distant, incarnation);
    distant->distance_us = 0;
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
    advance_ms(s, SETTLE_MS); /* the slow disks are forgotten */
    for (unsigned round = 0; !s->failed && settle(s) && round < 2; round++) {
        (round == 0 ? silence_leader : spare_distant_node)(s);
    }
}
