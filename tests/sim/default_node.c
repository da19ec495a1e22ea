#include "tests/sim/default_node.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/config/config.h"
#include "tests/sim/recount.h"

static void open_workers(struct mq_node *n)
{
    struct config defaults;
    config_init(&defaults);
    defaults.limits.log_connections = false;
    struct inbox *inboxes[MQ_WORKERS];
    for (unsigned w = 0; w < MQ_WORKERS; w++) {
        sim_run_as(n->node, w + 1);
        mq_worker_open(&n->workers[w], n, w);
        n->workers[w].host.limits = defaults.limits;
        inboxes[w] = n->workers[w].inbox;
    }
    for (unsigned w = 0; w < MQ_WORKERS; w++) {
        memcpy(n->workers[w].host.inboxes, inboxes, sizeof inboxes);
    }
    config_close(&defaults);
    sim_run_as(n->node, 0);
    replica_connect(n->replica, inboxes, MQ_WORKERS);
}

void default_node_open(struct mq_node *n, struct sim_node *node,
                       struct bytes rows)
{
    const struct replica_options options = {.cluster.id = node->id,
                                            .cluster.listen = "",
                                            .data_dir = "",
                                            .workers = MQ_WORKERS};
    char error[256] = "";
    n->node = node;
    sim_state_found(rows);
    if (replica_open(&n->replica, &options, error) != 0) {
        fatal("sim", "cannot open node %d: %s", (int)node->id, error);
    }
    open_workers(n);
    replica_start(n->replica);
}

void default_node_close(struct mq_node *n, struct mq_conn **conns, size_t count)
{
    for (unsigned w = 0; w < MQ_WORKERS; w++) {
        sim_run_as(n->node, w + 1);
        mq_worker_stop(&n->workers[w]);
    }
    for (unsigned w = 0; w < MQ_WORKERS; w++) {
        sim_run_as(n->node, w + 1);
        mq_worker_close(&n->workers[w]);
    }
    for (size_t i = 0; i < count; i++) {
        if (conns[i]->node == n) {
            conns[i]->node = NULL;
        }
    }
    sim_run_as(n->node, 0);
    replica_stop(n->replica, false);
    replica_destroy(n->replica);
}

void *default_node_load(struct sim_node *node, struct bytes saved)
{
    struct mq_node *n = mem_zalloc(1, sizeof *n);
    default_node_open(n, node, saved);
    return n;
}

void *default_node_create(struct sim_node *node)
{
    return default_node_load(node, (struct bytes){0});
}

void default_node_save(const void *m, struct buf *out)
{
    sim_state_cut(((const struct mq_node *)m)->node->checkpoint, out);
}

void default_node_install(void *m, struct bytes saved)
{
    sim_state_install(((struct mq_node *)m)->node->checkpoint, saved);
}

uint64_t default_node_hash(const void *m)
{
    return recount_and_hash(
        replica_machine(((const struct mq_node *)m)->replica));
}

void default_node_run(void *m, unsigned thread)
{
    mq_worker_turn(&((struct mq_node *)m)->workers[thread - 1]);
}
