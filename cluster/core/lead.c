#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "cluster/core/internal.h"

#include <assert.h>

enum {
    SUBMIT_BYTES = 1 << 20, /* own proposals per Raft event */
};

static bool taking(const struct core *c)
{
    return core_is_leader(c) && c->transfer_to == 0 &&
           !consensus_transferring(c->raft) && core_successor(c) == 0;
}

/* One entry of the core's own. */
static bool submit_entry(struct core *c, struct entry *e)
{
    e->stamp_ms = time_stamp(&c->time, c->now);
    identity_stamp(c, e);
    struct log_block *block = log_block_create(ENTRY_HEAD_BYTES);
    entry_encode(e, block->data);
    struct bytes payload = bytes_of(block->data, ENTRY_HEAD_BYTES);
    bool ok = consensus_submit(c->raft, block, &payload, 1);
    log_block_unref(block);
    return ok;
}

uint64_t core_lead_mark(struct core *c)
{
    struct entry e = {.kind = ENTRY_TIME};
    return submit_entry(c, &e) ? consensus_last(c->raft) : 0;
}

void core_lead_begin(struct core *c)
{
    lessor_init(&c->lessor, c->opt.lease_ms, c->now);
    lessor_limit(&c->lessor, c->opt.lease_ms, c->roster.lease_max_ms);
    c->lessor.nodes[c->opt.id].parted = c->parted;
    monitor_lead_begin(c);
    c->intake = (struct intake){0};
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        if (id != c->opt.id) {
            c->reports[id] = (struct resource_report){0};
            c->store_reports[id] = (struct store_report){0};
        }
    }
    c->ready = false;
    c->lead_since = c->now;
    c->readings_since = 0;
    c->downs = 0;
    c->level_proposed = 0;
    c->lease_proposed = false;
    c->outdated = 0;
    c->transfer_to = 0;
    c->removing = 0;
    c->promoting = 0;
    c->wish = LEASE_WISH_NONE;
    c->next_tick = c->now;
    /* libraft adds an entry of its own term only if others are uncommitted;
     * this one shows in any case that all earlier ones were applied. */
    uint64_t index = core_lead_mark(c);
    if (index != 0) {
        c->ready_index = index;
    }
}

/* ---- becoming ready */

static void become_ready(struct core *c)
{
    c->ready = true;
    c->next_tick = c->now; /* a lease may have been returned already */
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        uint64_t incarnation = roster_open(&c->roster, id);
        if (incarnation == 0) {
            continue;
        }
        intake_set(&c->intake, id, incarnation,
                   c->roster.nodes[id].last_number);
        if (id != c->opt.id) {
            core_lead_tell(c, id, false);
        }
    }
}

/* No node has ever been live, so the cluster has served no client. */
static bool is_new_cluster(const struct core *c)
{
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        if (c->roster.nodes[id].incarnation != 0) {
            return false;
        }
    }
    return true;
}

static bool has_asked_within_lease(const struct core *c, uint64_t node)
{
    return c->now - c->lessor.nodes[node].asked < c->opt.lease_ms;
}

/* An offer ends with the link that carried it, because the member may have been
 * stopped and rolled back since. */
static bool offer_stands(const struct core *c, uint64_t node)
{
    return core_linked(c, node) && has_asked_within_lease(c, node) &&
           c->lessor.nodes[node].asked > c->unlinked_since[node];
}

/* Raises the level to the highest that every member offers now.
 * A new cluster does not wait for founders that are absent: it would serve
 * clients at level 0 until they start. Nor does the serving level wait for
 * members that are down, because no node could serve. Returns false while an
 * offer is missing. */
static bool raise_level(struct core *c)
{
    uint32_t level = c->opt.level;
    uint64_t all = consensus_members(c->raft) | c->roster.live;
    bool is_new = is_new_cluster(c);
    bool patient = c->now - c->lead_since < c->opt.lease_ms;
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        const struct lessee *n = &c->lessor.nodes[id];
        if (id == c->opt.id || (all & CLUSTER_NODE_BIT(id)) == 0) {
            continue;
        }
        if (offer_stands(c, id)) {
            level = n->level < level ? n->level : level;
        } else if (!is_new && !serving_is_reached(c) &&
                   !roster_is_live(&c->roster, id)) {
            level = c->opt.serving_level < level ? c->opt.serving_level : level;
        } else if (!is_new || (patient && core_linked(c, id))) {
            return false;
        }
    }
    struct entry e = {.kind = ENTRY_LEVEL, .number = level};
    /* A salvaged state can have the level without the nonce. */
    bool due = level > c->roster.level ||
               (level >= LINEAGE_LEVEL && c->lineage.nonce == 0);
    if (due && level > c->level_proposed && taking(c) && submit_entry(c, &e)) {
        c->level_proposed = level;
    }
    return true;
}

/* Makes this leader's lease the limit. It lowers the limit only when the longer
 * grants of earlier leaders have ended. */
static void record_lease(struct core *c)
{
    uint32_t limit_ms = c->roster.lease_max_ms;
    if (limit_ms == c->opt.lease_ms || c->lease_proposed ||
        !serving_is_reached(c) || !c->ready || !taking(c)) {
        return;
    }
    if (limit_ms < c->opt.lease_ms ||
        lessor_succeeded(&c->lessor, consensus_voters(c->raft), c->now)) {
        struct entry e = {.kind = ENTRY_LEASE, .number = c->opt.lease_ms};
        c->lease_proposed = submit_entry(c, &e);
    }
}

/* A barrier asks the live nodes only. If this leader is not one of them, a live
 * node that still has the previous leader's lease would not notice what is
 * acknowledged here. It soon asks this leader, or is declared down. */
static bool escapes_barriers(const struct core *c)
{
    if (roster_is_live(&c->roster, c->opt.id)) {
        return false;
    }
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        if (roster_is_live(&c->roster, id) && c->lessor.nodes[id].asked == 0) {
            return true;
        }
    }
    return false;
}

static void propose_up(struct core *c, uint64_t node, uint64_t incarnation)
{
    struct lessee *n = &c->lessor.nodes[node];
    /* One of two that cannot meet stays out until they can. A replica never
     * keeps a voter out: it is declared down itself afterwards. */
    uint64_t voters = consensus_voters(c->raft);
    uint64_t peers = c->roster.live & ~CLUSTER_NODE_BIT(node);
    peers &= (voters & CLUSTER_NODE_BIT(node)) != 0 ? voters : UINT64_MAX;
    bool apart = (n->unlinked & peers) != 0;
    if (apart || !c->ready || !taking(c) || incarnation == n->up_proposed ||
        incarnation <= c->roster.nodes[node].incarnation ||
        escapes_barriers(c) || !identity_has_met_members(c) ||
        (consensus_serving(c->raft) & CLUSTER_NODE_BIT(node)) == 0) {
        return;
    }
    /* The level goes into the log first, so that the node serves at it. */
    if ((!raise_level(c) && is_new_cluster(c)) || !serving_is_reached(c)) {
        return;
    }
    record_lease(c);
    /* The entry repeats the nonce, and makes the others read the address. */
    if ((c->level_proposed >= LINEAGE_LEVEL && c->lineage.nonce == 0) ||
        (core_relocate_members(c) & CLUSTER_NODE_BIT(node)) != 0) {
        return;
    }
    struct entry e = {
        .kind = ENTRY_UP, .node = node, .incarnation = incarnation};
    if (submit_entry(c, &e)) {
        n->up_proposed = incarnation;
    }
}

/* Proposals are held meanwhile, so it starts as soon as the log has arrived. */
static void try_transfer(struct core *c)
{
    if (c->transfer_to == 0) {
        return;
    }
    int rc = ERR_BUSY;
    if (!consensus_transferring(c->raft)) {
        rc = consensus_transfer(c->raft, c->transfer_to);
    }
    if ((rc != 0 && rc != ERR_BUSY) || c->now >= c->transfer_deadline) {
        c->transfer_to = 0;
    }
}

void core_lead_settle(struct core *c)
{
    if (!core_is_leader(c)) {
        return;
    }
    try_transfer(c);
    if (!c->ready && c->applied >= c->ready_index && core_clocks_find_time(c)) {
        become_ready(c);
    }
    record_lease(c);
    if (c->wanted != 0) {
        core_meet_claim(c, c->wanted);
        propose_up(c, c->opt.id, c->wanted);
    }
}

/* ---- now and then */

static void propose_down(struct core *c, uint64_t node)
{
    /* From here on nothing is renewed, whatever becomes of the entry. */
    lessor_condemn(&c->lessor, node);
    struct entry e = {.kind = ENTRY_DOWN,
                      .node = node,
                      .incarnation = roster_open(&c->roster, node)};
    if (taking(c) && submit_entry(c, &e)) {
        c->downs |= CLUSTER_NODE_BIT(node);
    }
}

/* A link outlasts a power failure of its peer. But the previous leader owed this
 * node heartbeats, and then lease requests, however distant it is. Its silence
 * says nothing if this node was paused itself. */
static bool is_silent_predecessor(const struct core *c, uint64_t node)
{
    return node == c->followed && c->lessor.since == c->lead_since &&
           c->now - c->heard_at[node] > c->lessor.d_max;
}

/* A node that this leader has granted nothing has no lease once those of the
 * earlier leaders have ended. That alone makes it safe to declare it down. A
 * node that may be alive still gets a whole lease to ask. */
static bool is_gone(const struct core *c, uint64_t node)
{
    return (!core_linked(c, node) || is_silent_predecessor(c, node)) &&
           c->lessor.nodes[node].granted == 0 &&
           lessor_succeeded(&c->lessor, consensus_voters(c->raft), c->now);
}

static void tick_live(struct core *c)
{
    uint64_t others = c->roster.live & ~CLUSTER_NODE_BIT(c->opt.id);
    c->lessor.nodes[c->opt.id].unlinked = core_follow_unlinked(c);
    c->lessor.replicas = others & ~consensus_voters(c->raft);
    const struct health_verdict *verdict = &c->monitor.verdict;
    c->lessor.impaired = verdict->lagging | verdict->nodes.degraded;
    uint64_t outcast = lessor_outcast(&c->lessor, others, c->opt.id, c->now);
    if (outcast != 0) {
        log_warning("cluster",
                    "node %llu and another live node cannot reach each other; "
                    "its lease will not be renewed",
                    (unsigned long long)outcast);
        lessor_condemn(&c->lessor, outcast);
    }
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        bool judged = (others & ~c->downs & CLUSTER_NODE_BIT(id)) != 0;
        if (judged &&
            (lessor_expired(&c->lessor, id, c->now) || is_gone(c, id))) {
            propose_down(c, id);
        }
    }
}

/* The others commit without this node's disk, and nothing bounds what waits for
 * it; to a follower no more is sent than it confirms. A slow sync is no reason:
 * what comes meanwhile is less. */
static void tick_disk(struct core *c)
{
    uint64_t waits = consensus_bytes_after(c->raft, consensus_durable(c->raft));
    if (c->transfer_to == 0 && waits > 2 * c->opt.cache_bytes_max) {
        (void)core_transfer(c, 0); /* without others nothing is committed */
    }
    if (c->held_since == 0 || c->now < c->held_since + c->opt.lease_ms) {
        return;
    }
    uint64_t voters = consensus_voters(c->raft) & c->roster.live & c->met;
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        const struct resource_report *r = &c->reports[id];
        bool has_more =
            !r->disk_low || r->disk_budget > c->reports[c->opt.id].disk_budget;
        if ((voters & CLUSTER_NODE_BIT(id)) != 0 && has_more && !r->behind &&
            core_transfer(c, id) == 0) {
            return;
        }
    }
}

/* A node that was a cluster of one is in the configuration without an address
 * that others could dial. */
static void tick_address(struct core *c)
{
    struct consensus_config config;
    if (c->opt.address[0] == '\0' || !consensus_settled(c->raft)) {
        return;
    }
    consensus_configuration(c->raft, &config);
    for (size_t i = 0; i < config.n; i++) {
        struct consensus_server *s = &config.servers[i];
        if (s->id == c->opt.id && strcmp(s->address, CLUSTER_NO_ADDRESS) == 0) {
            memcpy(s->address, c->opt.address, sizeof(s->address));
            (void)consensus_change(c->raft, &config);
        }
    }
}

/* A node that does not support the cluster's feature level cannot read a
 * snapshot, and stops when it applies the log. As a voter it could cost the
 * quorum. So every node is held back until it has offered that level. */
static void tick_outdated(struct core *c)
{
    uint64_t members = consensus_members(c->raft);
    uint64_t held_back = 0;
    uint64_t outdated = 0;
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        const struct lessee *n = &c->lessor.nodes[id];
        uint64_t bit = CLUSTER_NODE_BIT(id);
        if (id == c->opt.id || n->level >= c->roster.level) {
            continue;
        }
        held_back |= bit;
        outdated |= n->asked != 0 ? members & bit : 0;
        if ((outdated & ~c->outdated & bit) != 0) {
            log_warning("cluster",
                        "node %llu supports only feature level %u, but the "
                        "cluster uses level %u: upgrade that node, or remove "
                        "its cluster_feature_level",
                        (unsigned long long)id, n->level, c->roster.level);
        }
    }
    c->outdated = outdated;
    consensus_hold_back(c->raft, held_back);
}

void core_lead_tick(struct core *c)
{
    tick_outdated(c);
    core_lead_summarize(c);
    monitor_lead_tick(c);
    tick_disk(c);
    core_lead_settle(c);
    if (c->ready) {
        core_change_tick(c);
        core_clocks_tick(c, taking(c));
        tick_live(c);
        (void)raise_level(c);
        core_meet_tick(c);
        tick_address(c);
        (void)core_relocate_members(c);
        core_grow_admit(c);
    }
    if (c->transfer_to == 0) {
        consensus_promote(c->raft, c->promoting);
    }
}

/* ---- asks */

static void answer_fill(struct core *c, uint64_t node, struct lease_answer *a)
{
    a->term = consensus_term(c->raft);
    a->clock = c->now;
    a->incarnation = roster_open(&c->roster, node);
    const struct intake_node *in = &c->intake.nodes[node];
    bool takes = c->ready && c->transfer_to == 0 && a->incarnation != 0 &&
                 in->incarnation == a->incarnation;
    a->next = takes ? in->last + 1 : 0;
    a->commit = consensus_commit(c->raft);
    a->time = c->time.known ? time_now(&c->time, c->now) : 0;
    a->config_index = c->config_index;
    a->member = (consensus_members(c->raft) & CLUSTER_NODE_BIT(node)) != 0;
    a->resources = c->resources;
    a->health = c->monitor.verdict;
    a->stores = c->stores;
}

static void answer_send(struct core *c, uint64_t node,
                        const struct lease_answer *a)
{
    lease_answer_encode(a, core_frame_begin(c, CORE_FRAME_ANSWER));
    core_frame_send(c, node);
}

void core_lead_tell(struct core *c, uint64_t node, bool gap)
{
    struct lease_answer a = {.sent = gap ? UINT64_MAX : 0};
    answer_fill(c, node, &a);
    answer_send(c, node, &a);
}

static void summarize_stores(struct core *c)
{
    uint64_t voters = consensus_voters(c->raft);
    uint64_t current = CLUSTER_NODE_BIT(c->opt.id);
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        if (has_asked_within_lease(c, id)) {
            current |= CLUSTER_NODE_BIT(id);
        }
    }
    c->stores = store_summarize(c->store_reports, voters, current);
}

void core_lead_summarize(struct core *c)
{
    summarize_stores(c);
    struct resource_summary before = c->resources;
    const struct resource_summary *s = &c->resources;
    const struct cluster_health *health = &c->monitor.verdict.nodes;
    uint64_t omitted = health->omitted;
    monitor_lead_step(c);
    if (!c->ready ||
        (s->behind == before.behind && s->disk_low == before.disk_low &&
         s->disk_budget == before.disk_budget &&
         s->memory_low == before.memory_low && health->omitted == omitted)) {
        return;
    }
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        if (id != c->opt.id && roster_is_live(&c->roster, id)) {
            core_lead_tell(c, id, false);
        }
    }
}

static uint64_t grant_for(struct core *c, uint64_t node, uint64_t incarnation)
{
    uint64_t voters = consensus_voters(c->raft);
    bool entitled = c->ready && incarnation != 0 &&
                    incarnation == roster_open(&c->roster, node) &&
                    (consensus_serving(c->raft) & CLUSTER_NODE_BIT(node)) != 0;
    if (!entitled || identity_halts(c) || repair_suspends(c)) {
        return 0;
    }
    uint64_t horizon = lessor_horizon(&c->lessor, voters, c->opt.id, c->now);
    return lessor_grant(&c->lessor, node, horizon, c->now);
}

void core_lead_receive_ask(struct core *c, uint64_t node, struct reader *in)
{
    struct lease_ask ask;
    if (lease_ask_decode(&ask, in) != 0 || !core_is_leader(c)) {
        return;
    }
    struct lease_answer a = {.boot = ask.boot, .sent = ask.sent};
    if (ask.term <= consensus_term(c->raft)) {
        lessor_asked(&c->lessor, node, &ask, consensus_term(c->raft), c->now);
        c->intake.nodes[node].gap_told = false;
        c->reports[node] = ask.resources;
        monitor_lead_asked(c, node, &ask);
        c->store_reports[node] = ask.store;
        if (ask.store.snapshot_ready) {
            /* An old copy asks with term 0, and its state does not count. */
            consensus_snapshot_ready(c->raft, node,
                                     ask.term != 0 ? ask.health.applied : 0);
        }
        core_lead_summarize(c);
        core_lead_settle(c);
        if (ask.wanted != 0) {
            propose_up(c, node, ask.wanted);
        }
        core_change_wished(c, node, &ask);
        if (ask.wish == LEASE_WISH_DOWN && ask.incarnation != 0 &&
            ask.incarnation == roster_open(&c->roster, node)) {
            lessor_returned(&c->lessor, node);
            c->next_tick = c->now;
        }
        a.grant = grant_for(c, node, ask.incarnation);
    }
    answer_fill(c, node, &a);
    answer_send(c, node, &a);
}

/* ---- commands */

/* Commands of one node, numbered from `first`, as entries of one block. */
static void submit_batch(struct core *c, uint64_t node, uint64_t incarnation,
                         uint64_t first, const struct bytes *commands, size_t n)
{
    size_t size = 0;
    for (size_t i = 0; i < n; i++) {
        size += ENTRY_HEAD_BYTES + commands[i].len;
    }
    struct log_block *block = log_block_create(size);
    struct bytes *payloads = mem_alloc(n * sizeof(*payloads));
    struct entry e = {.kind = ENTRY_COMMAND,
                      .node = node,
                      .incarnation = incarnation,
                      .stamp_ms = time_stamp(&c->time, c->now)};
    uint8_t *to = block->data;
    for (size_t i = 0; i < n; i++) {
        e.number = first + i;
        e.payload = commands[i];
        entry_encode(&e, to);
        payloads[i] = bytes_of(to, ENTRY_HEAD_BYTES + commands[i].len);
        to += payloads[i].len;
    }
    if (consensus_submit(c->raft, block, payloads, n)) {
        for (size_t i = 0; i < n; i++) {
            intake_took(&c->intake, node, first + i);
        }
    }
    mem_free(payloads);
    log_block_unref(block);
}

void core_lead_receive_submit(struct core *c, uint64_t node, struct reader *in)
{
    uint64_t incarnation = reader_u64(in);
    uint64_t number = reader_u64(in);
    uint32_t count = reader_u32(in);
    bool whole = !in->failed && count <= reader_left(in);
    if (!whole || !c->ready || !taking(c)) {
        return;
    }
    struct bytes *commands = mem_alloc((count + 1) * sizeof(*commands));
    size_t n = 0;
    uint64_t first = number;
    bool gap = false;
    for (uint32_t i = 0; i < count && !in->failed; i++, number++) {
        struct bytes command = reader_blob(in);
        uint64_t expected = first + n;
        enum intake_verdict v =
            n > 0 && number == expected
                ? INTAKE_TAKE
                : intake_judge(&c->intake, node, incarnation, number);
        if (v == INTAKE_TAKE) {
            first = n == 0 ? number : first;
            commands[n++] = command;
        }
        gap = gap || v == INTAKE_GAP;
    }
    if (n > 0 && !in->failed) {
        submit_batch(c, node, incarnation, first, commands, n);
        core_replicate_prefer(c, CLUSTER_NODE_BIT(node));
    }
    mem_free(commands);
    struct intake_node *from = &c->intake.nodes[node];
    if (gap && !from->gap_told) {
        from->gap_told = true;
        core_lead_tell(c, node, true);
    }
}

void core_lead_submit_own(struct core *c)
{
    struct proposer *p = &c->proposer;
    const struct intake_node *in = &c->intake.nodes[c->opt.id];
    if (!c->ready || !taking(c) || p->incarnation == 0 || c->held_since != 0 ||
        in->incarnation != p->incarnation) {
        return;
    }
    proposer_rewind(p, in->last + 1);
    size_t n = proposer_batch(p, SUBMIT_BYTES);
    while (n > 0) {
        struct bytes *commands = mem_alloc(n * sizeof(*commands));
        for (size_t i = 0; i < n; i++) {
            const struct proposal *one = proposer_get(p, p->cursor + i);
            commands[i] = bytes_of(one->data, one->len);
        }
        submit_batch(c, c->opt.id, p->incarnation, p->cursor, commands, n);
        mem_free(commands);
        bool taken = in->last + 1 > p->cursor;
        proposer_rewind(p, in->last + 1);
        n = taken ? proposer_batch(p, SUBMIT_BYTES) : 0;
    }
}
