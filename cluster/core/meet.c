#include "base/log.h"
#include "cluster/core/internal.h"

/* How a node is told what to do when its disk is not what it was. */
#define REJOIN                                                                 \
    "run avocetd --rejoin and start the node, to copy the data from the "      \
    "other nodes"

#define EMPTY_BUT_KNOWN                                                        \
    "this node's data directory is empty, but the cluster knows it as a "      \
    "member; waiting for a snapshot from the leader"

/* What a node says of itself, and of the other, when a link comes up. */
struct greeting {
    uint64_t own;   /* the latest incarnation that its disk knows of */
    uint64_t yours; /* the latest of the other's that it has seen */
    uint64_t term;
    uint64_t match; /* as the leader of that term: what the other had durable */
    uint32_t replaces; /* the cluster that its own was recovered from, or 0 */
    bool blank;        /* it has neither log nor state */
    struct formation_greeting formation;
};

static void greeting_encode(const struct greeting *g, struct buf *out)
{
    buf_add_u64(out, g->own);
    buf_add_u64(out, g->yours);
    buf_add_u64(out, g->term);
    buf_add_u64(out, g->match);
    buf_add_u32(out, g->replaces);
    buf_add_u8(out, g->blank);
    formation_greeting_encode(&g->formation, out);
}

static bool greeting_decode(struct greeting *g, struct reader *in)
{
    g->own = reader_u64(in);
    g->yours = reader_u64(in);
    g->term = reader_u64(in);
    g->match = reader_u64(in);
    g->replaces = reader_u32(in);
    g->blank = reader_u8(in) != 0;
    formation_greeting_decode(&g->formation, in);
    return !in->failed;
}

/* The last start of a node that this one's log tells of, committed or not: who
 * has just started itself has applied nothing yet. */
static uint64_t known_incarnation(const struct core *c, uint64_t node)
{
    uint64_t known = c->roster.nodes[node].incarnation;
    for (uint64_t i = c->applied + 1; i <= consensus_last(c->raft); i++) {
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
    return c->installing || (consensus_last(c->raft) == 0 && c->applied == 0);
}

static void greet(struct core *c, uint64_t node)
{
    struct greeting g = {.own = own_incarnation(c),
                         .yours = known_incarnation(c, node),
                         .term = consensus_term(c->raft),
                         .match = consensus_match(c->raft, node),
                         .replaces = c->replaces,
                         .blank = is_blank(c)};
    core_grow_greeting(c, g.blank, &g.formation);
    greeting_encode(&g, core_frame_begin(c, CORE_FRAME_MEET));
    core_frame_send(c, node);
}

/* Raft may pass between the two, if both have a past to go on from. */
static void admit(struct core *c, uint64_t node)
{
    uint64_t bit = CLUSTER_NODE_BIT(node);
    if ((c->welcome & bit) != 0 && (c->met & bit) == 0 && !is_blank(c)) {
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
    c->dismissed &= ~CLUSTER_NODE_BIT(node);
    if (up) {
        greet(c, node);
    }
}

void core_meet_again(struct core *c)
{
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        if (core_linked(c, id)) {
            greet(c, id);
            admit(c, id);
        }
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

/* Only its configuration file speaks of this node's cluster: nothing was done
 * here yet. */
static bool is_pristine(const struct core *c)
{
    return c->applied <= 1 && c->checkpoint_index <= 1 &&
           c->roster.nodes[c->opt.id].incarnation == 0;
}

/* The first members of its file are of a cluster that has long begun. What this
 * node promised in it is lost with its disk, so it must not vote: it waits,
 * without log and configuration, until the leader takes it in again. */
static void forget(struct core *c)
{
    log_notice("cluster", EMPTY_BUT_KNOWN);
    consensus_forget(c->raft);
    c->applied = 0;
    c->applied_term = 0;
    c->published = 0;
    c->checkpoint_index = 0;
    c->config_index = 0;
    buf_clear(&c->config);
    c->wanted = 0;
    core_origin_set(c, 0);
    core_meet_again(c);
}

/* The other saw more of this node than this node's disk has: it was put back
 * to an older copy, or lost. A vote or an acknowledgement that it has forgotten
 * could be given twice. */
static void judge_self(struct core *c, uint64_t node, const struct greeting *g)
{
    if (is_blank(c)) {
        return;
    }
    if (g->replaces != 0 && g->replaces == c->origin) {
        fatal_exit(
            "cluster",
            "node %llu was recovered as a new cluster without this node. If "
            "that was intended, this node's data is obsolete: run avocetd "
            "--rejoin here, start the node, and add it with avocetctl "
            "cluster join. If it was a mistake, run avocetd --rejoin on that "
            "node and start both",
            (unsigned long long)node);
    }
    bool behind = g->match > consensus_durable(c->raft) && g->term >= c->term;
    if (g->yours <= own_incarnation(c) && !behind) {
        return;
    }
    if (is_pristine(c)) {
        forget(c);
        return;
    }
    fatal_exit(
        "cluster",
        "this node's data is older than node %llu remembers (start count "
        "%llu of %llu, log entry %llu of %llu): its data directory was "
        "restored from an old copy; " REJOIN,
        (unsigned long long)node, (unsigned long long)own_incarnation(c),
        (unsigned long long)g->yours,
        (unsigned long long)consensus_durable(c->raft),
        (unsigned long long)g->match);
}

void core_meet_receive(struct core *c, uint64_t node, uint32_t origin,
                       struct reader *in)
{
    struct greeting g;
    if (!greeting_decode(&g, in)) {
        return;
    }
    judge_self(c, node, &g);
    bool repeated = c->formation.peers[node].origin == origin;
    struct formation_peer peer = {
        .said = g.formation, .origin = origin, .knows_us = g.yours != 0};
    if (c->formation.may_found && peer.knows_us) {
        log_notice("cluster", EMPTY_BUT_KNOWN);
    }
    formation_heard(&c->formation, node, &peer);
    core_grow_found(c);
    bool ours = origin == c->origin || origin == 0 || c->origin == 0;
    /* One that is older than what is known of it hears so from its own
     * greeting, and stops. */
    if (!ours && !repeated) {
        core_grow_log_conflict(c, node);
    }
    if (!ours || (!g.blank && g.own < known_incarnation(c, node))) {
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
