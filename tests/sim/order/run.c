/* A run of scenes. No node fails, but threads stall, reads are cut anywhere,
 * and each scene has its own delays for the mesh, the log and the disks. */
#include "tests/sim/order/order.h"

#include "base/mem.h"
#include "broker/mqtt/share.h"
#include "tests/sim/default_node.h"

#define SECOND_US UINT64_C(1000000)

static void settle(struct sim *s)
{
    s->calm = true;
    s->delay_max = s->mesh_delay_max = s->disk_max = SIM_MS;
    unsigned whole_s = 0;
    for (unsigned i = 0; i < 60 && whole_s < 3 && !s->failed; i++) {
        sim_advance(s, s->now + SECOND_US);
        bool whole = sim_check_converged(s) &&
                     __builtin_popcountll(core_live(sim_leader(s)->core)) ==
                         (int)s->opt.nodes;
        whole_s = whole ? whole_s + 1 : 0;
    }
    if (whole_s < 3) {
        sim_fail("the nodes do not agree");
    }
}

static uint64_t draw_delay_us(struct sim *s, uint64_t slow_ms)
{
    return (sim_below(s, 2) == 0 ? slow_ms : 1) * SIM_MS;
}

/* Such a group delivers over the mesh, and a durable one through the log. */
static void keep_groups_in_memory(struct sim *s)
{
    const struct command c = {
        .type = COMMAND_SETTING,
        .setting = {bytes_str(SHARE_SETTING), bytes_str("durable=false")}};
    struct sim_node *n = sim_leader(s);
    struct mq_node *leader = n->machine;
    sim_turn_begin(n);
    mq_submit(leader, &c);
    sim_turn_end(n);
    settle(s);
    if (machine_setting(replica_machine(leader->replica), c.setting.name).len ==
        0) {
        sim_fail("the policy durable=false was not applied");
    }
}

static void drive(struct sim *s)
{
    struct order_run *run = mem_zalloc(1, sizeof *run);
    run->sim = s;
    s->shared = run;
    sim_begin(s);
    s->grows = true;
    s->lossy = s->reorder = s->storm = false;
    s->faults = 0;
    /* A slow read of the log would stall commits, so a whole flood fits. */
    s->cache_bytes = 32 << 20;
    settle(s);
    if (s->opt.seed % 2 == 1 && !s->failed) {
        keep_groups_in_memory(s);
    }
    s->calm = false;
    for (; run->scene < ORDER_SCENES && !s->failed; run->scene++) {
        s->delay_max = draw_delay_us(s, 40);
        s->mesh_delay_max = draw_delay_us(s, 40);
        s->disk_max = draw_delay_us(s, 10);
        sim_trace(s, "scene %u: log %u us, mesh %u us, disks %u us", run->scene,
                  (unsigned)s->delay_max, (unsigned)s->mesh_delay_max,
                  (unsigned)s->disk_max);
        order_play_scene(run);
        sim_totals.scenes++;
    }
    settle(s);
    for (unsigned id = 1; id <= s->opt.nodes && !s->failed; id++) {
        if (s->nodes[id].machine != NULL) {
            pauses_verdict(s->nodes[id].machine);
        }
    }
}

static void node_destroy(void *m)
{
    struct mq_node *n = m;
    struct order_run *run = n->node->sim->shared;
    default_node_close(n, run->conns, run->conn_count);
    mem_free(n);
}

static void no_step(void *m, struct rand *random, bool calm)
{
}

static void forget(void *shared)
{
    struct order_run *run = shared;
    for (size_t i = 0; i < run->conn_count; i++) {
        buf_close(&run->conns[i]->up);
        buf_close(&run->conns[i]->down);
        mem_free(run->conns[i]);
    }
    mem_free(run);
}

const struct sim_machine sim_order = {
    .name = "order",
    .entry_bytes_max = 2 * (size_t)LANE_READ_BYTES,
    .mesh_bytes_max = 1 << 20, /* a full link may drop messages at QoS 0 */
    .has_late_workers = true,
    .create = default_node_create,
    .load = default_node_load,
    .destroy = node_destroy,
    .install = default_node_install,
    .hash = default_node_hash,
    .hash_every = 64,
    .save = default_node_save,
    .run = default_node_run,
    .step = no_step,
    .forget = forget,
    .drive = drive,
};
