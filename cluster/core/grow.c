/* The core's part of formation.h: founding, joining, and meeting a node of
 * another cluster. */
#include "base/error.h"
#include "base/log.h"
#include "cluster/core/internal.h"

#include <stdio.h>

/* A node that waits says why after this long, and again at each interval. */
#define WAIT_LOG_FIRST_MS    3000u
#define WAIT_LOG_INTERVAL_MS 30000u

static struct cluster_holdings own_holdings(const struct core *c)
{
    return (struct cluster_holdings){
        .members = (unsigned)__builtin_popcountll(consensus_members(c->raft)),
        .entries = consensus_last(c->raft),
        .state_bytes = c->state_bytes};
}

void core_grow_greeting(const struct core *c, bool blank,
                        struct formation_greeting *out)
{
    const struct formation *f = &c->formation;
    *out = (struct formation_greeting){.replica = c->opt.replica};
    if (!blank) {
        out->holdings = own_holdings(c);
    } else if (!c->installing) {
        out->list_hash = f->may_found ? f->list_hash : 0;
        for (size_t i = 0; i < f->list.n; i++) {
            if (f->list.servers[i].id == c->opt.id) {
                memcpy(out->join_address, f->list.servers[i].address,
                       sizeof out->join_address);
            }
        }
    }
}

void core_grow_found(struct core *c)
{
    struct consensus_config first;
    uint32_t origin = 0;
    if (!formation_founds(&c->formation, &first, &origin)) {
        return;
    }
    c->formation.may_found = false;
    consensus_bootstrap(c->raft, &first);
    core_origin_set(c, origin);
    core_meet_again(c);
}

/* ---- a node of another cluster */

void core_grow_status(const struct core *c, struct cluster_status *out)
{
    const struct formation *f = &c->formation;
    out->origin = c->origin;
    out->holdings = own_holdings(c);
    uint64_t foreign = out->forked != 0 ? out->forked : out->foreign;
    if (foreign != 0) {
        out->foreign_node = out->successor != 0
                                ? out->successor
                                : (uint64_t)__builtin_ctzll(foreign);
        out->foreign_holdings = f->peers[out->foreign_node].said.holdings;
    }
    if (f->may_found && !f->cluster_seen) {
        out->founders_missing = formation_missing(f);
    }
}

static void describe(char *out, size_t size, const struct cluster_holdings *h)
{
    if (h->members == 0) {
        (void)snprintf(out, size, "unknown contents");
        return;
    }
    char state[48] = "";
    if (h->state_bytes != 0) { /* unknown until a checkpoint after the start */
        (void)snprintf(state, sizeof state, ", %llu KiB at its last checkpoint",
                       (unsigned long long)(h->state_bytes >> 10));
    }
    (void)snprintf(out, size, "%u member%s, log index %llu%s", h->members,
                   h->members == 1 ? "" : "s", (unsigned long long)h->entries,
                   state);
}

void cluster_describe_conflict(const struct cluster_status *s, char *out,
                               size_t size)
{
    if (s->successor != 0 && s->successor == s->foreign_node) {
        (void)snprintf(
            out, size,
            "node %llu was restored from a backup, and this node (%llu) has "
            "the data from before that, so it admits no client and fires "
            "nothing; to keep the restored data, run 'avocetctl cluster rejoin "
            "HOST' here with the host of node %llu, or avocetd --rejoin. Both "
            "move this node's data aside. To undo the restore, rejoin that "
            "node instead, or stop it",
            (unsigned long long)s->successor, (unsigned long long)s->id,
            (unsigned long long)s->successor);
        return;
    }
    char own[96];
    char other[96];
    describe(own, sizeof own, &s->holdings);
    describe(other, sizeof other, &s->foreign_holdings);
    if ((s->forked & CLUSTER_NODE_BIT(s->foreign_node)) != 0) {
        (void)snprintf(
            out, size,
            "node %llu and this node (%llu) have different histories of the "
            "same cluster, because a disk was replaced by an old copy. Each "
            "may have acknowledged messages that the other lacks%s. This node "
            "has %s. Node %llu has %s; decide which history to keep, and stop "
            "the nodes of the other. avocetd --rejoin there moves their data "
            "aside. To keep a minority, first run avocetd --recover, which "
            "makes a node a one-node cluster",
            (unsigned long long)s->foreign_node, (unsigned long long)s->id,
            s->halted ? ", so this node does not serve" : "", own,
            (unsigned long long)s->foreign_node, other);
        return;
    }
    (void)snprintf(
        out, size,
        "node %llu belongs to a different cluster with the same name, and no "
        "messages pass between the two. The cluster of this node (%llu) has "
        "%s. The cluster of node %llu has %s; decide which one to keep. On "
        "each node of the other one, attach the right volume, or run avocetd "
        "--rejoin, which moves its data aside",
        (unsigned long long)s->foreign_node, (unsigned long long)s->id, own,
        (unsigned long long)s->foreign_node, other);
}

void core_grow_log_conflict(const struct core *c, uint64_t node)
{
    struct cluster_status s = {.id = c->opt.id,
                               .holdings = own_holdings(c),
                               .foreign_node = node,
                               .forked = c->identity.forked,
                               .successor = core_successor(c),
                               .halted = identity_halts(c),
                               .foreign_holdings =
                                   c->formation.peers[node].said.holdings};
    char text[CLUSTER_CONFLICT_TEXT_SIZE];
    cluster_describe_conflict(&s, text, sizeof text);
    log_warning("cluster", "%s", text);
}

/* ---- waiting */

static void log_missing_founder(const struct formation *f, uint64_t id)
{
    const struct formation_peer *p = &f->peers[id];
    const char *why = "has not answered; start it, or remove it from the "
                      "cluster_node lines of all nodes";
    if (p->present && p->said.list_hash != 0) {
        why = "has different cluster_node lines; use the same on all nodes";
    } else if (p->present) {
        why = "waits to join an existing cluster (cluster_join or --rejoin)";
    }
    log_warning("cluster",
                "a new cluster is founded only when all listed nodes are known "
                "to be empty: node %llu %s",
                (unsigned long long)id, why);
}

void core_grow_tick(struct core *c)
{
    const struct formation *f = &c->formation;
    if (f->list.n == 0 || c->installing || consensus_last(c->raft) != 0) {
        c->wait_log_at = 0;
        return;
    }
    if (c->wait_log_at == 0) {
        c->wait_log_at = c->now + WAIT_LOG_FIRST_MS;
    }
    if (c->now < c->wait_log_at) {
        return;
    }
    c->wait_log_at = c->now + WAIT_LOG_INTERVAL_MS;
    uint64_t missing = formation_missing(f);
    if (f->may_found && !f->cluster_seen && missing != 0) {
        log_missing_founder(f, (uint64_t)__builtin_ctzll(missing));
    } else {
        log_notice("cluster",
                   "this node is empty and waits for a snapshot; the cluster "
                   "needs a leader that is among the cluster_node lines");
    }
}

/* ---- the leader adds empty nodes that ask */

/* An operator added a node before it could say that it is not to vote. A node
 * that has been live keeps the role that it had. */
static void adopt_roles(struct core *c)
{
    uint64_t replicas = c->blank & c->formation.replicas;
    for (uint64_t id = 1; replicas != 0 && id <= CLUSTER_NODES_MAX; id++) {
        if ((replicas & CLUSTER_NODE_BIT(id)) != 0 &&
            c->roster.nodes[id].incarnation == 0) {
            (void)core_member_set_voter(c, id,
                                        false); /* else at the next tick */
        }
    }
}

bool core_grow_move(struct core *c, const struct consensus_server *member)
{
    uint64_t bit = CLUSTER_NODE_BIT(member->id);
    const char *wanted = c->formation.peers[member->id].said.join_address;
    if (wanted[0] == '\0' || strcmp(wanted, member->address) == 0 ||
        (c->dismissed & bit) != 0) {
        return true;
    }
    int rc = core_member_move(c, member->id, wanted);
    if (rc == 0) {
        c->volunteers |= bit;
    } else if (rc == ERR_EXISTS || rc == ERR_INVALID) {
        c->dismissed |= bit;
        log_warning("cluster",
                    "cannot move node %llu to address=%s: it is invalid, or "
                    "another member has it; correct that node's cluster_node "
                    "line",
                    (unsigned long long)member->id,
                    LOG_TEXT(wanted, strlen(wanted)));
    }
    return false;
}

void core_grow_admit(struct core *c)
{
    adopt_roles(c);
    uint64_t asking = c->blank & ~consensus_members(c->raft) & ~c->dismissed;
    for (uint64_t id = 1; asking != 0 && id <= CLUSTER_NODES_MAX; id++) {
        const struct formation_greeting *g = &c->formation.peers[id].said;
        uint64_t bit = CLUSTER_NODE_BIT(id);
        if ((asking & bit) == 0 || g->join_address[0] == '\0') {
            continue;
        }
        int rc = core_member_add_as(c, id, g->join_address, g->replica);
        if (rc == 0) {
            c->volunteers |= bit;
            log_notice("cluster", "adding node %llu, which is empty, as a %s",
                       (unsigned long long)id,
                       g->replica ? "replica" : "voter");
        } else if (rc == ERR_EXISTS) {
            c->dismissed |= bit;
            log_warning("cluster",
                        "cannot add node %llu: another member has its address",
                        (unsigned long long)id);
        }
    }
}
