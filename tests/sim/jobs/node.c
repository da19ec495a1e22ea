/* A node of a jobs run. J8: its state equals the reference's when it has
 * applied as much, and is the same again after it was stored and loaded. */
#include "tests/sim/jobs/jobs.h"

#include "base/mem.h"
#include "broker/state/model/settings.h"
#include "tests/sim/jobs/move.h"
#include "tests/sim/recount.h"

#include <inttypes.h>

#define HASH_EVERY 64U

static struct jobs *jobs_of(const struct mq_node *n)
{
    return *sim_node_shared(n->node);
}

static uint64_t node_hash(const void *m)
{
    return recount_and_hash(
        replica_machine(((const struct mq_node *)m)->replica));
}

static void *open_node(struct sim_node *node, struct bytes rows)
{
    struct mq_node *n = mem_zalloc(1, sizeof *n);
    default_node_open(n, node, rows);
    return n;
}

static void *node_create(struct sim_node *node)
{
    return open_node(node, (struct bytes){0});
}

static void node_save(const void *m, struct buf *out)
{
    buf_add_u64(out, node_hash(m));
    sim_state_cut(((const struct mq_node *)m)->node->checkpoint, out);
}

static void check_loaded(const struct mq_node *n, uint64_t saved_hash)
{
    if (node_hash(n) != saved_hash) {
        sim_fail("J8: node %" PRIu64 " has loaded another state than it saved",
                 n->node->id);
    }
}

static void *node_load(struct sim_node *node, struct bytes saved)
{
    struct reader r = reader_of(saved);
    uint64_t hash = reader_u64(&r);
    struct mq_node *n = open_node(node, bytes_of(r.p, reader_left(&r)));
    check_loaded(n, hash);
    return n;
}

static void node_install(void *m, struct bytes saved)
{
    struct mq_node *n = m;
    struct reader r = reader_of(saved);
    uint64_t hash = reader_u64(&r);
    sim_state_install(n->node->checkpoint, bytes_of(r.p, reader_left(&r)));
    check_loaded(n, hash);
}

static void node_destroy(void *m)
{
    const struct jobs *j = jobs_of(m);
    default_node_close(m, j->conns, j->conn_count);
    mem_free(m);
}

static void run_worker(void *m, unsigned thread)
{
    struct mq_node *n = m;
    mq_worker_turn(&n->workers[thread - 1]);
    consumers_read(jobs_of(n));
}

/* jobs_drive() acts for the clients. */
static void no_step(void *m, struct rand *random, bool calm)
{
}

/* ---- the reference */

static struct machine_at position_of(const struct cluster_entry *e)
{
    return (struct machine_at){e->index, e->stamp_ms, e->node, e->incarnation,
                               e->level};
}

static void on_entry(void *m, const struct cluster_entry *e)
{
    struct jobs *j = jobs_of(m);
    if (e->index <= j->reference_index) {
        return;
    }
    j->reference_index = e->index;
    j->reference_ms = e->stamp_ms;
    const struct machine_at at = position_of(e);
    /* Every command has at least four bytes. */
    size_t max = e->payload.len / 4 + 1;
    struct machine_result *results = mem_zalloc(max, sizeof *results);
    if (machine_apply(j->reference, &at, e->payload, results, max) < 0) {
        sim_fail("entry %" PRIu64 " cannot be applied", e->index);
    }
    struct reader r = reader_of(e->payload);
    struct command c;
    for (size_t i = 0; command_next(&r, &c) == 1; i++) {
        if (!shop_check(&j->shop, &c, &results[i]) &&
            !move_note(j, &c, &results[i]) &&
            !full_disk_note(&j->full, &c, &results[i])) {
            jobs_oracle_command(j, e->node, &c, &results[i]);
        }
    }
    mem_free(results);
}

static void after_entry(void *m, const struct cluster_entry *e)
{
    struct jobs *j = jobs_of(m);
    if (e->index == j->reference_index && e->index % HASH_EVERY == 0 &&
        node_hash(m) != machine_hash(j->reference)) {
        sim_fail("J8: a node differs from the reference at %" PRIu64, e->index);
    }
}

static void on_node(void *m, const struct cluster_entry *e, uint64_t node,
                    uint64_t incarnation, bool up)
{
    struct jobs *j = jobs_of(m);
    uint64_t *live = &j->reference_live[node];
    if (e->index < j->reference_index ||
        (up ? *live >= incarnation : *live != incarnation)) {
        return;
    }
    const struct machine_at at = position_of(e);
    j->reference_index = e->index;
    *live = up ? incarnation : 0;
    (up ? machine_node_up : machine_node_down)(j->reference, &at, node,
                                               incarnation);
}

static void on_level(void *m, const struct cluster_entry *e)
{
    struct jobs *j = jobs_of(m);
    if (e->index > j->reference_index) {
        const struct machine_at at = position_of(e);
        j->reference_index = e->index;
        machine_level_raised(j->reference, &at);
    }
}

bool jobs_submit(struct jobs *j, uint64_t node, const struct command *c)
{
    struct sim_node *n = &j->sim->nodes[node];
    if (!n->alive || n->incarnation == 0) {
        return false;
    }
    sim_turn_begin(n);
    mq_submit(n->machine, c);
    sim_turn_end(n);
    return true;
}

void jobs_submit_anywhere(struct jobs *j, const struct command *c)
{
    (void)jobs_submit(j, 1 + sim_below(j->sim, j->sim->opt.nodes), c);
}

bool jobs_ensure_setting(struct jobs *j, const char *name, const char *value)
{
    if (bytes_equal_str(machine_setting(j->reference, bytes_str(name)),
                        value)) {
        return true;
    }
    jobs_submit_anywhere(
        j, &(struct command){.type = COMMAND_SETTING,
                             .setting = {bytes_str(name), bytes_str(value)}});
    return false;
}

const struct sim_machine sim_jobs = {
    .name = "jobs",
    .entry_bytes_max = 2 * (size_t)LANE_READ_BYTES,
    .create = node_create,
    .load = node_load,
    .destroy = node_destroy,
    .witness = on_entry,
    .witness_node = on_node,
    .witness_level = on_level,
    .applied = after_entry,
    .install = node_install,
    .hash = node_hash,
    .hash_every = HASH_EVERY,
    .save = node_save,
    .run = run_worker,
    .step = no_step,
    .forget = jobs_destroy,
    .drive = jobs_drive,
};
