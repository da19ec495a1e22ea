#include "cluster/core/repair.h"

#include "base/log.h"
#include "cluster/core/internal.h"

#include <assert.h>

/* Between attempts to hand over, and between snapshots for one node. */
#define RETRY_MS 3000u
/* Limits the backoff for a node that stays stuck after its snapshots. */
#define RETRY_DOUBLINGS_MAX 6U

static void store_fault(const struct core *c)
{
    if (c->opt.world.store_fault != NULL) {
        c->opt.world.store_fault(c->opt.world.ctx, c->repair.fault);
    }
}

static void set_fault(struct core *c, enum cluster_data_fault fault)
{
    c->repair.fault = fault;
    c->next_tick = c->now;
    store_fault(c);
    core_meet_again(c);
}

void core_report_fault(struct core *c, enum cluster_data_fault fault)
{
    if (fault > c->repair.fault) {
        set_fault(c, fault);
    }
}

/* The damaged row was deleted or rewritten. A node with peers takes no chance,
 * and waits for its snapshot. */
void core_report_verified(struct core *c)
{
    if (c->repair.fault == CLUSTER_DATA_DAMAGED &&
        consensus_voters(c->raft) == CLUSTER_NODE_BIT(c->opt.id)) {
        set_fault(c, CLUSTER_DATA_INTACT);
    }
}

bool core_can_be_repaired(const struct core *c)
{
    return repair_intact(c, c->welcome & consensus_voters(c->raft)) != 0;
}

enum cluster_data_fault core_fault(const struct core *c)
{
    return c->repair.fault;
}

/* A damaged node serves for as long as no leader can repair it. */
bool repair_suspends(const struct core *c)
{
    if (c->repair.fault != CLUSTER_DATA_DAMAGED) {
        return c->repair.fault != CLUSTER_DATA_INTACT;
    }
    const struct data_report *leader = &c->identity.peers[c->leader];
    return leader->present && leader->fault == CLUSTER_DATA_INTACT;
}

static bool is_stuck(const struct core *c)
{
    return c->reports[c->opt.id].snapshot_room != 0;
}

bool repair_awaits_snapshot(const struct core *c)
{
    return c->repair.overtook && is_stuck(c) && monitor_is_left_out(c);
}

bool repair_isolates(const struct core *c)
{
    return c->repair.fault >= CLUSTER_DATA_STALE;
}

uint64_t repair_intact(const struct core *c, uint64_t nodes)
{
    CLUSTER_FOREACH_NODE (id, nodes) {
        if (c->identity.peers[id].fault != CLUSTER_DATA_INTACT) {
            nodes &= ~CLUSTER_NODE_BIT(id);
        }
    }
    return nodes;
}

/* ---- the leader */

static void hand_over(struct core *c)
{
    if (c->now >= c->repair.hand_over_at &&
        core_transfer_among(c, c->met) == 0) {
        c->repair.hand_over_at = c->now + RETRY_MS;
        log_warning("cluster",
                    "handing leadership to node %llu, because this node's data "
                    "is damaged",
                    (unsigned long long)c->transfer_to);
    }
}

static bool send_snapshot(struct core *c, uint64_t node)
{
    bool due = c->now >= c->repair.send_at[node];
    if (due) {
        c->repair.send_at[node] = UINT64_MAX; /* until the stream ends */
        c->opt.world.stream_snapshot(c->opt.world.ctx, node, c->applied);
    }
    return due;
}

/* Deletions may not help a node whose checkpoint does not fit: it may have
 * stopped applying, or they concern only rows that it has written before. */
static bool needs_smaller_state(const struct core *c, uint64_t node)
{
    bool is_out =
        ((c->roster.live | c->outdated) & CLUSTER_NODE_BIT(node)) == 0;
    bool fits =
        c->state_bytes != 0 && c->state_bytes < c->reports[node].snapshot_room;
    return is_out && fits && !c->store_reports[node].snapshot_paused &&
           c->now >= c->repair.stuck[node].until_ms;
}

static void send_snapshots(struct core *c)
{
    uint64_t peers = c->met & consensus_members(c->raft);
    CLUSTER_FOREACH_NODE (id, peers) {
        if ((c->roster.live & CLUSTER_NODE_BIT(id)) != 0) {
            c->repair.stuck[id] = (struct repair_pause){0};
        }
        if (repair_intact(c, CLUSTER_NODE_BIT(id)) == 0) {
            (void)send_snapshot(c, id);
        } else if (needs_smaller_state(c, id) && send_snapshot(c, id)) {
            log_notice("cluster",
                       "node %llu has no disk space to catch up from the log, "
                       "so it gets a snapshot",
                       (unsigned long long)id);
        }
    }
}

void core_bypass_log(struct core *c, uint64_t node)
{
    if (core_is_leader(c) && (c->met & CLUSTER_NODE_BIT(node)) != 0 &&
        send_snapshot(c, node)) {
        log_warning("cluster",
                    "an old log entry is damaged, so node %llu gets a "
                    "snapshot; check the disk",
                    (unsigned long long)node);
    }
}

void core_snapshot_sent(struct core *c, uint64_t node, bool ok)
{
    c->repair.send_at[node] = c->now + RETRY_MS;
    struct repair_pause *pause = &c->repair.stuck[node];
    if (ok) {
        pause->until_ms = c->now + ((uint64_t)RETRY_MS << pause->doublings);
        pause->doublings += pause->doublings < RETRY_DOUBLINGS_MAX ? 1U : 0U;
    }
    consensus_snapshot_sent(c->raft, node, ok);
}

void repair_tick(struct core *c)
{
    c->repair.overtook = repair_awaits_snapshot(c);
    if (repair_suspends(c)) {
        core_close_own(c);
    }
    if (core_is_leader(c) && c->repair.fault != CLUSTER_DATA_INTACT) {
        hand_over(c);
    } else if (core_is_leader(c) && c->ready) {
        send_snapshots(c);
    }
}

/* ---- installing a snapshot */

/* Prepares Raft for the snapshot. False if it is of no use. */
static bool accept_snapshot(struct core *c, const struct position *p)
{
    enum cluster_data_fault fault = c->repair.fault;
    bool replaces = fault != CLUSTER_DATA_INTACT || is_stuck(c);
    c->repair.overtook = is_stuck(c) && p->index < c->applied;
    if (p->index < c->applied || fault == CLUSTER_DATA_DELETED ||
        (!replaces && p->index == c->applied)) {
        return false;
    }
    if (fault == CLUSTER_DATA_STALE) {
        /* The end of the last install's write would count for this one. */
        bool still_writes = consensus_durable(c->raft) == UINT64_MAX;
        if (still_writes || core_config_has_voter(p->config, c->opt.id)) {
            return false;
        }
        consensus_forget(c->raft);
    } else if (replaces && !core_is_leader(c) &&
               p->index <= consensus_commit(c->raft)) {
        c->repair.keeps_log = true;
        return true;
    }
    return consensus_install(c->raft, p->index, p->term, p->config,
                             p->config_index);
}

bool core_install(struct core *c, struct bytes position)
{
    struct position p;
    if (c->installing || monitor_is_frozen(c) ||
        position_decode(position, &p) != 0 || p.roster.level > c->opt.level ||
        !identity_admits_snapshot(c, &p)) {
        return false;
    }
    bool wanted = accept_snapshot(c, &p);
    if (wanted) {
        c->installing = true;
        c->formation.may_found = false;
        buf_clear(&c->install);
        buf_add(&c->install, position.p, position.len);
        core_close_own(c);
    }
    core_role_sync(c);
    return wanted;
}

/* To Raft, it is as if the node had applied the entries and checkpointed. */
static void skip_to(struct core *c, const struct position *p)
{
    if (p->config_index > c->applied) {
        consensus_config_applied(c->raft, p->config_index);
    }
    consensus_checkpointed(c->raft, p->index, p->term, p->config,
                           p->config_index, c->state_bytes);
}

void core_installed(struct core *c)
{
    assert(c->installing);
    struct position p;
    int rc = position_decode(buf_bytes(&c->install), &p);
    assert(rc == 0);
    if (c->repair.keeps_log) {
        skip_to(c, &p);
    } else {
        consensus_installed(c->raft);
    }
    core_position_restore(c, &p);
    core_change_applied(c);
    c->checkpoint_asked = false;
    c->installing = false;
    /* A fault that was found meanwhile may concern more than was replaced. */
    enum cluster_data_fault fault = c->repair.fault;
    bool keeps_past =
        c->repair.keeps_log || core_config_has_voter(p.config, c->opt.id);
    bool remains = fault == CLUSTER_DATA_DELETED ||
                   (fault == CLUSTER_DATA_STALE && keeps_past);
    c->repair.fault = CLUSTER_DATA_INTACT;
    c->repair.keeps_log = false;
    if (remains) {
        core_report_fault(c, fault);
    } else if (fault != CLUSTER_DATA_INTACT) {
        store_fault(c);
        log_notice("cluster", "this node's data is repaired");
    }
    core_meet_again(c);
}
