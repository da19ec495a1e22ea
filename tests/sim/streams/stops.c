#include "tests/sim/streams/streams.h"

#include "base/report/memory_groups.h"
#include "broker/replica/internal.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/model/stop_reports.h"

#include <inttypes.h>

static struct buf *pending_of(const struct mq_node *n)
{
    return &n->replica->stop_report.entries;
}

/* The table belongs to the process, so to all nodes and all runs. */
static void forget_discards(void)
{
    struct memory_group_record records[MEMORY_GROUPS_MAX];
    (void)memory_groups_list(MEMORY_GROUP_DISCARD, UINT64_MAX / 2, 0, records);
}

void stops_step(struct sim_stops *stops, struct mq_node *n, struct rand *random)
{
    struct replica *r = n->replica;
    const struct group *g =
        groups_named(machine_groups(r->machine), bytes_str(STREAMS_SHARED));
    /* Without a quorum, the report is likely to outlast the process. */
    if (rand_below(random, replica_has_quorum(r) ? 1000 : 200) != 0 ||
        g == NULL || r->incarnation == 0 || r->installing ||
        stops->count == STREAMS_STOPS_MAX) {
        return;
    }
    stops->made[stops->count].node = n->node->id;
    stops->made[stops->count++].incarnation = r->incarnation;
    forget_discards();
    for (size_t i = 0; i < stops->count; i++) {
        memory_groups_note(MEMORY_GROUP_DISCARD, g->row.key, replica_now_ms(r));
    }
    replica_stop_report_make(r);
    forget_discards();
    sim_totals.stop_reports++;
}

void stops_load(struct sim_stops *stops, struct mq_node *n)
{
    struct buf *file = &stops->files[n->node->id];
    stop_entries_append(pending_of(n), buf_bytes(file));
    buf_close(file);
}

void stops_save(struct sim_stops *stops, struct mq_node *n)
{
    stop_entries_append(&stops->files[n->node->id], buf_bytes(pending_of(n)));
}

bool stops_rest(const struct mq_node *n)
{
    return pending_of(n)->len == 0;
}

struct search {
    const struct sim_stops *stops;
    bool found[STREAMS_STOPS_MAX];
};

static void check_entry(void *ctx, uint64_t node, const struct stop_entry *e)
{
    struct search *s = ctx;
    if (e->count == 0) {
        return;
    }
    uint64_t i = e->count - 1;
    if (i >= s->stops->count || s->stops->made[i].node != node ||
        s->stops->made[i].incarnation != e->incarnation ||
        !bytes_equal_str(e->subscription, STREAMS_SHARED)) {
        sim_fail("S6: node %" PRIu64 " has not made report %" PRIu64, node, i);
        return;
    }
    s->found[i] = true;
}

/* A node that has left the cluster gets no verdict, and may keep its reports.
 */
void stops_verdict(const struct sim_stops *stops, const struct mq_node *n)
{
    struct search s = {.stops = stops};
    stop_reports_each(n->replica->machine, check_entry, &s);
    for (size_t i = 0; i < stops->count; i++) {
        if (stops->made[i].node == n->node->id && !s.found[i]) {
            sim_fail("S6: report %zu of node %" PRIu64 " is lost", i,
                     n->node->id);
        }
    }
}

void stops_close(struct sim_stops *stops)
{
    for (size_t id = 0; id <= SIM_NODES_MAX; id++) {
        buf_close(&stops->files[id]);
    }
}
