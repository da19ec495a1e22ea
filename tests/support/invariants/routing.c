/* Recounts what decides whether a message takes the log, and which nodes get
 * it. */
#include "tests/support/invariants/checks.h"

#include "broker/state/model/machine_internal.h"

struct sums {
    uint64_t subscriptions, routes, interests, groups;
    const char *violation;
};

static const char *check_subscriptions(const struct filter *f)
{
    uint32_t durable = 0;
    uint64_t oldest_id = UINT64_MAX;
    const struct session *previous = NULL;
    ORDERED_FOREACH (pos, &f->subs) {
        const struct subscription *sub = ordered_at(&f->subs, pos);
        EXPECT(sub->filter == f);
        EXPECT(previous == NULL || previous->row.key < sub->session->row.key);
        previous = sub->session;
        durable += sub->qos > 0;
        oldest_id = sub->row.key < oldest_id ? sub->row.key : oldest_id;
    }
    EXPECT(f->durable == durable);
    EXPECT(f->oldest_id == 0 || f->oldest_id == oldest_id || state_is_forged());
    return NULL;
}

static const char *check_filter(const struct filter *f, struct sums *sum)
{
    uint64_t nodes = 0;
    LIST_FOREACH_LINK (it, &f->interests) {
        const struct interest *i =
            container_of(it, struct interest, filter_link);
        EXPECT(i->filter == f);
        nodes |= UINT64_C(1) << i->node;
        sum->interests++;
    }
    EXPECT(f->nodes == nodes);
    EXPECT(f->told_nodes == nodes && f->told_durable == (f->durable > 0));
    sum->routes += nodes != 0 || f->durable > 0;
    sum->subscriptions += f->subs.count;
    sum->groups += f->group_count;
    return check_subscriptions(f);
}

static int visit_filter(void *ctx, struct filter_node *node)
{
    struct sums *sum = ctx;
    sum->violation = check_filter(filter_node_value(node), sum);
    return sum->violation != NULL;
}

const char *routing_violation(const struct machine *m)
{
    struct sums sum = {0};
    (void)filter_index_foreach(m->subs.index, visit_filter, &sum);
    CHECK(sum.violation);
    uint64_t interests = 0;
    for (size_t node = 0; node < MACHINE_NODES; node++) {
        LIST_FOREACH_LINK (it, &m->nodes[node].interests) {
            EXPECT(container_of(it, struct interest, node_link)->node == node);
            interests++;
        }
    }
    EXPECT(interests == sum.interests);
    EXPECT(m->subs.subscriptions == sum.subscriptions);
    EXPECT(m->subs.routes == sum.routes);
    EXPECT(groups_count(m->groups) == sum.groups);
    return NULL;
}
