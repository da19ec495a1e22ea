#include "base/log.h"
#include "cluster/core/greeting.h"
#include "cluster/core/internal.h"

#define EMPTY_BUT_KNOWN                                                        \
    "this node's data directory is empty, but the cluster knows it as a "      \
    "member; waiting for a snapshot from the leader"

uint64_t core_first_unapplied(const struct core *c)
{
    bool skips = c->installing && !c->repair.keeps_log;
    return 1 + (skips ? consensus_last(c->raft) : c->applied);
}

/* The last start of a node that this one's log tells of, committed or not: who
 * has just started itself has applied nothing yet. */
static uint64_t known_incarnation(const struct core *c, uint64_t node)
{
    uint64_t known = c->roster.nodes[node].incarnation;
    for (uint64_t i = core_first_unapplied(c); i <= consensus_last(c->raft);
         i++) {
        const struct log_entry *held = consensus_entry(c->raft, i);
        struct entry e;
        if (held != NULL && held->type == CONSENSUS_COMMAND &&
            entry_decode(held->payload, &e) == 0 && e.kind == ENTRY_UP &&
            e.node == node && e.incarnation > known) {
            known = e.incarnation;
        }
    }
    return known;
}

/* Not the one that this start has made: an old disk would make it too. A node
 * that got its state from others has it from there. */
static uint64_t own_incarnation(const struct core *c)
{
    uint64_t known = known_incarnation(c, c->opt.id);
    return c->claimed > known ? c->claimed : known;
}

static bool is_blank(const struct core *c)
{
    return (c->installing && !c->repair.keeps_log) || repair_isolates(c) ||
           (consensus_last(c->raft) == 0 && c->applied == 0);
}

/* A node that has forgotten nothing greets when its snapshot is installed. As a
 * blank node it would lose its vote, which the others may need before long. */
static bool defers_greeting(const struct core *c)
{
    return is_blank(c) && !repair_isolates(c) && c->applied > 0;
}

static void greet(struct core *c, uint64_t node)
{
    if (defers_greeting(c)) {
        return;
    }
    struct greeting g = {.own = own_incarnation(c),
                         .yours = known_incarnation(c, node),
                         .term = consensus_term(c->raft),
                         .match = consensus_match(c->raft, node),
                         .blank = is_blank(c),
                         .serving_level = c->opt.serving_level};
    core_grow_greeting(c, g.blank && !repair_isolates(c), &g.formation);
    identity_report(c, &g.data);
    greeting_encode(&g, core_frame_begin(c, CORE_FRAME_MEET));
    core_frame_send(c, node);
}

/* Raft may pass between the two, if both have a past to go on from. */
static void admit(struct core *c, uint64_t node)
{
    uint64_t bit = CLUSTER_NODE_BIT(node);
    if ((c->welcome & bit) != 0 && (c->met & bit) == 0 && !is_blank(c) &&
        !serving_refuses(c, node)) {
        c->met |= bit;
        consensus_link(c->raft, node, true);
    }
}

static void part(struct core *c, uint64_t node)
{
    uint64_t bit = CLUSTER_NODE_BIT(node);
    c->met &= ~bit;
    c->welcome &= ~bit;
    c->blank &= ~bit;
    consensus_link(c->raft, node, false);
}

void core_meet_link(struct core *c, uint64_t node, bool up)
{
    part(c, node);
    formation_link_down(&c->formation, node);
    identity_link_down(c, node);
    serving_link_down(c, node);
    c->dismissed &= ~CLUSTER_NODE_BIT(node);
    if (up) {
        greet(c, node);
    }
}

void core_meet_again(struct core *c)
{
    struct data_report own;
    identity_report(c, &own);
    c->identity.changed = false;
    serving_review(c);
    CLUSTER_FOREACH_NODE (id, c->linked) {
        identity_compare(c, &own, id);
        if (core_is_foreign(c, id)) {
            part(c, id);
        } else if (repair_isolates(c)) {
            c->met &= ~CLUSTER_NODE_BIT(id);
            consensus_link(c->raft, id, false);
        }
        greet(c, id);
        admit(c, id);
    }
}

/* A greeting that is on its way names the incarnation before, which others may
 * know to be over when it comes. */
void core_meet_claim(struct core *c, uint64_t incarnation)
{
    if (incarnation > c->claimed) {
        c->claimed = incarnation;
        core_meet_again(c);
    }
}

/* ---- what the other knows of this node */

/* The other saw more of this node than this node's disk has: it was put back
 * to an older copy, or lost. A vote or an acknowledgement that it has forgotten
 * could be given twice. */
static void judge_self(struct core *c, uint64_t node, const struct greeting *g)
{
    bool defers = defers_greeting(c);
    if (is_blank(c) && !defers) {
        return;
    }
    uint64_t held =
        defers ? consensus_last(c->raft) : consensus_durable(c->raft);
    bool behind = g->match > held && g->term >= c->term;
    if (g->yours <= own_incarnation(c) && !behind) {
        return;
    }
    log_error("cluster",
              "this node's data is older than node %llu remembers (start count "
              "%llu of %llu, log entry %llu of %llu): its data directory was "
              "restored from an old copy; it does not vote or serve until the "
              "leader has sent it a snapshot",
              (unsigned long long)node, (unsigned long long)own_incarnation(c),
              (unsigned long long)g->yours, (unsigned long long)held,
              (unsigned long long)g->match);
    core_report_fault(c, CLUSTER_DATA_STALE);
}

/* The peer may know an incarnation that no snapshot has. Without this, it would
 * take this node for an old copy again after the snapshot. */
static void skip_incarnations(struct core *c, uint64_t known)
{
    if (is_blank(c) && known > c->claimed) {
        c->claimed = known;
        c->stored = known > c->stored ? known : c->stored;
    }
}

void core_meet_receive(struct core *c, uint64_t node, uint32_t origin,
                       struct reader *in)
{
    struct greeting g;
    bool is_whole = greeting_decode(&g, in);
    serving_greeted(c, node, g.serving_level);
    if (!is_whole) {
        return;
    }
    struct formation_peer peer = {
        .said = g.formation, .origin = origin, .knows_us = g.yours != 0};
    if (c->formation.may_found && peer.knows_us) {
        log_notice("cluster", EMPTY_BUT_KNOWN);
    }
    formation_heard(&c->formation, node, &peer);
    c->identity.peers[node] = g.data;
    core_grow_found(c);
    struct data_report own;
    identity_report(c, &own);
    identity_compare(c, &own, node);
    if (core_is_foreign(c, node)) {
        part(c, node);
        return;
    }
    /* A peer without the nonce knows less than this node, or is an outsider. */
    if (own.lineage.nonce == 0 || g.data.lineage.nonce != 0) {
        judge_self(c, node, &g);
        skip_incarnations(c, g.yours);
    }
    if (g.data.moved_to[0] != '\0') {
        core_relocate(c);
    }
    /* An old copy learns of that from this node's greeting. */
    if (g.data.fault == CLUSTER_DATA_DELETED ||
        (!g.blank && g.own < known_incarnation(c, node))) {
        part(c, node);
        return;
    }
    if (g.blank) {
        part(c, node);
        c->blank |= CLUSTER_NODE_BIT(node);
        return;
    }
    c->blank &= ~CLUSTER_NODE_BIT(node);
    c->welcome |= CLUSTER_NODE_BIT(node);
    admit(c, node);
}

/* ---- the leader takes in who came without a past */

/* As a stand-by, with one change: what it confirmed or voted for before counts
 * no longer. True when it is one, at its present address, and all know it. */
static bool is_standby(struct core *c, uint64_t node)
{
    struct consensus_config config;
    consensus_configuration(c->raft, &config);
    for (size_t i = 0; i < config.n; i++) {
        if (config.servers[i].id != node) {
            continue;
        }
        if (config.servers[i].leaving || node == c->removing) {
            return false;
        }
        if (!config.servers[i].voter && !config.servers[i].serving) {
            return consensus_settled(c->raft) &&
                   core_grow_move(c, &config.servers[i]);
        }
        config.servers[i].voter = false;
        config.servers[i].serving = false;
        (void)consensus_change(c->raft, &config); /* busy: at the next tick */
    }
    return false;
}

void core_meet_tick(struct core *c)
{
    uint64_t members = consensus_members(c->raft);
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        if ((c->blank & members & CLUSTER_NODE_BIT(id)) == 0 ||
            !is_standby(c, id)) {
            continue;
        }
        /* Never the log from its beginning: there are configurations in it
         * that call the node a voter. And not less than it confirmed, which the
         * core counts on. */
        uint64_t match = consensus_match(c->raft, id);
        consensus_send_snapshot(
            c->raft, id, match > c->config_index ? match : c->config_index);
    }
}
