/* A node of a progress run: the real replica and sessions, at default limits.
 */
#include "tests/sim/progress/progress.h"

#include "base/mem.h"
#include "broker/state/model/backlog.h"
#include "tests/sim/default_node.h"

/* The sizes of the state that an entry may change. */
enum { QUEUED, ON_DISK, SESSIONS, SUBSCRIPTIONS, DELAYED, RETAINED, SIZES };

struct node {
    struct mq_node mqtt; /* first: clients connect to it */
    uint64_t sizes[SIZES];
};

struct replica *progress_replica(const struct sim_node *n)
{
    return ((const struct node *)n->machine)->mqtt.replica;
}

static struct progress *progress_of(const struct node *n)
{
    return *sim_node_shared(n->mqtt.node);
}

static void *node_load(struct sim_node *node, struct bytes rows)
{
    struct node *n = mem_zalloc(1, sizeof *n);
    default_node_open(&n->mqtt, node, rows);
    return n;
}

static void *node_create(struct sim_node *node)
{
    return node_load(node, (struct bytes){0});
}

static void node_install(void *m, struct bytes rows)
{
    sim_state_install(((struct node *)m)->mqtt.node->checkpoint, rows);
}

static void node_destroy(void *m)
{
    struct mq_node *n = m;
    const struct progress *p = progress_of(m);
    default_node_close(n, p->conns, p->conn_count);
    mem_free(n);
}

static uint64_t difference(uint64_t a, uint64_t b)
{
    return a > b ? a - b : b - a;
}

/* Returns by how many records the state has changed since the last call. */
static uint64_t measure(struct node *n)
{
    const struct machine *m = replica_machine(n->mqtt.replica);
    struct machine_counts counts;
    struct backlog_status backlog;
    machine_counts(m, &counts);
    backlog_status(m, &backlog);
    const uint64_t sizes[SIZES] = {
        [QUEUED] = counts.queued,     [ON_DISK] = backlog.disk_messages,
        [SESSIONS] = counts.sessions, [SUBSCRIPTIONS] = counts.subscriptions,
        [DELAYED] = counts.delayed,   [RETAINED] = counts.retained};
    uint64_t changed = 0;
    for (size_t i = 0; i < SIZES; i++) {
        changed += difference(sizes[i], n->sizes[i]);
        n->sizes[i] = sizes[i];
    }
    return changed;
}

static void before_apply(void *m, const struct cluster_entry *e)
{
    (void)measure(m);
}

static void after_apply(void *m, const struct cluster_entry *e)
{
    struct node *n = m;
    uint64_t queued_before = n->sizes[QUEUED];
    uint64_t records = measure(n);
    uint64_t queued = difference(queued_before, n->sizes[QUEUED]);
    hardware_charge(n->mqtt.node, (1 + records - queued) * HARDWARE_RECORD_NS +
                                      queued * HARDWARE_QUEUED_NS +
                                      e->payload.len * HARDWARE_BYTE_NS);
    oracle_applied(progress_of(n), n->mqtt.node, e, records);
}

static void on_node(void *m, const struct cluster_entry *at, uint64_t node,
                    uint64_t incarnation, bool up)
{
    if (!up) {
        oracle_node_down(progress_of(m), node, incarnation);
    }
}

static uint64_t node_hash(const void *m)
{
    return machine_hash(replica_machine(((const struct mq_node *)m)->replica));
}

static void run_worker(void *m, unsigned thread)
{
    struct mq_node *n = m;
    (void)hardware_memory_account(n->node);
    mq_worker_turn(&n->workers[thread - 1]);
    (void)hardware_memory_account(NULL);
    clients_read(progress_of(m), &n->workers[thread - 1]);
}

const struct sim_machine sim_progress = {
    .name = "progress",
    .create = node_create,
    .load = node_load,
    .destroy = node_destroy,
    .witness = before_apply,
    .applied = after_apply,
    .witness_node = on_node,
    .install = node_install,
    .hash = node_hash,
    .hash_every = UINT64_MAX, /* the states are compared at the end */
    .run = run_worker,
    .forget = progress_destroy,
    .drive = progress_drive,
};
