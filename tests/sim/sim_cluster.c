/* The cluster as the replica knows it, on a simulated node's core: without
 * threads, sockets and disk of its own. Takes the place of cluster/cluster.c.
 */
#include "tests/sim/sim_world.h"

#include "base/mem.h"
#include "cluster/cluster.h"
#include "cluster/pressure_policy.h"
#include "tests/sim/hardware/hardware.h"

struct cluster {
    struct sim_node *node;
    bool (*before_sleep)(void *ctx);
    void (*after_sleep)(void *ctx);
    void *ctx;
    _Atomic uint64_t lease;
    _Atomic int64_t time_offset;
    _Atomic bool paused;
    bool busy, behind;
};

int cluster_open(struct cluster **out, const struct cluster_options *opt,
                 char *error)
{
    struct sim_node *n = sim_current->running;
    struct cluster *c = mem_zalloc(1, sizeof(*c));
    c->node = n;
    n->cluster = c;
    n->events = opt->events;
    n->events_ctx = opt->events_ctx;
    *out = c;
    return 0;
}

void cluster_close(struct cluster *c)
{
    c->node->cluster = NULL;
    mem_free(c);
}

bool cluster_report_damage(struct cluster *c)
{
    return false; /* simulated rows are never damaged, so this is a bug */
}

struct event_base *cluster_base(struct cluster *c)
{
    return NULL;
}

/* The world has the loop. */
void cluster_run(struct cluster *c, bool (*before_sleep)(void *ctx),
                 void (*after_sleep)(void *ctx), void *ctx)
{
    c->before_sleep = before_sleep;
    c->after_sleep = after_sleep;
    c->ctx = ctx;
}

void cluster_stop(struct cluster *c, bool graceful)
{
}

void sim_cluster_begin(struct sim_node *n)
{
    if (n->cluster != NULL) {
        n->cluster->after_sleep(n->cluster->ctx);
    }
}

static bool pressure_step(const struct cluster *c)
{
    struct sim_node *n = c->node;
    if (n->hardware != NULL) {
        hardware_pressure_step(n, c->busy, c->behind);
        return n->hardware->process.decision.paused;
    }
    struct resource_report report = {.storage_capacity = UINT64_C(1) << 40,
                                     .memory_capacity = UINT64_C(1) << 34,
                                     .busy = c->busy,
                                     .behind = c->behind};
    core_report_resources(n->core, &report);
    const struct store_report store = {.usable = report.storage_capacity};
    core_report_store(n->core, &store);
    return core_resources(n->core)->behind != 0;
}

void sim_cluster_end(struct sim_node *n)
{
    struct cluster *c = n->cluster;
    if (c == NULL) {
        return;
    }
    atomic_store(&c->paused, pressure_step(c));
    atomic_store(&c->lease, core_lease_until(n->core));
    atomic_store(&c->time_offset, core_time_offset(n->core));
    if (c->before_sleep(c->ctx)) {
        sim_wake(n, 0);
    }
    sim_loop();
    sim_rest();
}

/* ---- as in core.h */

int cluster_propose(struct cluster *c, struct bytes payload, uint64_t cookie)
{
    return core_propose(c->node->core, payload, cookie);
}

void cluster_barrier(struct cluster *c, uint64_t index, uint64_t cookie)
{
    sim_node_barrier(c->node, index, cookie);
}

void cluster_published(struct cluster *c, uint64_t index)
{
    c->node->published = index;
    core_published(c->node->core, index);
}

void cluster_concerns(struct cluster *c, uint64_t nodes)
{
    core_concerns(c->node->core, nodes);
}

void cluster_want_prompt(struct cluster *c)
{
    core_want_prompt(c->node->core);
}

void cluster_read(struct cluster *c, struct cluster_read *r)
{
    core_read(c->node->core, r);
}

void cluster_unreachable(struct cluster *c, uint64_t node)
{
    core_unreachable(c->node->core, node);
}

void cluster_position(struct cluster *c, struct buf *out)
{
    core_position(c->node->core, out);
}

void cluster_checkpointed(struct cluster *c, struct bytes position)
{
    core_checkpointed(c->node->core, position, c->node->disk.state.len);
}

void cluster_installed(struct cluster *c, struct tables *state)
{
    core_installed(c->node->core);
}

void cluster_status(const struct cluster *c, struct cluster_status *out)
{
    core_status(c->node->core, out);
    if (c->node->hardware != NULL) {
        hardware_pressure_status(c->node, out);
    }
}

uint64_t cluster_applied(const struct cluster *c)
{
    return core_applied(c->node->core);
}

bool cluster_peek(const struct cluster *c, uint64_t index, struct bytes *out,
                  uint64_t *proposer)
{
    return core_peek(c->node->core, index, out, proposer);
}

uint64_t cluster_live(const struct cluster *c)
{
    return core_live(c->node->core);
}

bool cluster_is_leader(const struct cluster *c)
{
    return core_role(c->node->core) == CLUSTER_LEADER;
}

const _Atomic uint64_t *cluster_lease(const struct cluster *c)
{
    return &c->lease;
}

bool cluster_clocks(const struct cluster *c, struct cluster_clocks *out)
{
    return core_clocks(c->node->core, out);
}

const _Atomic int64_t *cluster_time_offset(const struct cluster *c)
{
    return &c->time_offset;
}

void cluster_set_behind(struct cluster *c, bool behind)
{
    c->behind = behind;
}

/* The simulated store has no pages. */
void cluster_set_page_percent(struct cluster *c, uint16_t percent)
{
}

const struct cluster_stores *cluster_stores(const struct cluster *c)
{
    return core_stores(c->node->core);
}

const struct resource_report *cluster_report_of(const struct cluster *c,
                                                uint64_t node)
{
    return core_report_of(c->node->core, node);
}

void cluster_set_busy(struct cluster *c, bool busy)
{
    c->busy = busy;
}

bool cluster_any_busy(const struct cluster *c)
{
    return pressure_any_busy(c->node->core);
}

struct disk_budget cluster_disk_budget(const struct cluster *c)
{
    const struct hardware *h = c->node->hardware;
    return pressure_disk_budget(c->node->core,
                                h != NULL ? h->process.verdict.budget : 0,
                                h != NULL ? h->process.usage.state.used : 0);
}

void cluster_set_unwritten(struct cluster *c, uint64_t growth,
                           uint64_t promised, bool full)
{
    if (c->node->hardware != NULL) {
        c->node->hardware->process.usage.growth = growth;
        c->node->hardware->process.usage.promised = promised;
        c->node->hardware->process.usage.state_full = full;
    }
}

const _Atomic bool *cluster_paused(const struct cluster *c)
{
    return &c->paused;
}

enum cluster_refusal cluster_refusal(const struct cluster *c)
{
    const struct hardware *h = c->node->hardware;
    return h == NULL ? CLUSTER_ACCEPTS : h->process.decision.refusal;
}

/* ---- what does not happen here */

bool cluster_has_successor(const struct cluster *c)
{
    return false;
}

bool cluster_full(const struct cluster *c)
{
    return false;
}

bool cluster_alone(const struct cluster *c)
{
    return false;
}

bool cluster_streaming(const struct cluster *c)
{
    return false;
}

void cluster_request(struct cluster *c, uint64_t node, struct bytes body,
                     uint64_t cookie, unsigned timeout_ms)
{
    sim_fail("a node asks another one");
}

void cluster_answer(struct cluster *c, uint64_t node, uint64_t request_id,
                    struct bytes body)
{
    sim_fail("a node answers a request that no node sent");
}
