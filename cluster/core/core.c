#include "cluster/core/core.h"

#include "base/error.h"
#include "base/mem.h"
#include "base/address.h"
#include "base/planted.h"
#include "cluster/core/internal.h"

#include <assert.h>
#include <stdio.h>

/* ---- small things that the other files use */

static void put_u32(uint8_t *out, uint32_t v)
{
    out[0] = (uint8_t)(v >> 24);
    out[1] = (uint8_t)(v >> 16);
    out[2] = (uint8_t)(v >> 8);
    out[3] = (uint8_t)v;
}

void core_origin_set(struct core *c, uint32_t origin)
{
    c->origin = origin;
    put_u32(c->raft_prefix, (uint32_t)c->opt.name_hash);
    put_u32(c->raft_prefix + 4, origin);
    c->raft_prefix[8] = CORE_FRAME_RAFT;
}

struct buf *core_frame_begin(struct core *c, enum core_frame kind)
{
    if (c->frame.cap > CONSENSUS_SCRATCH_KEEP_BYTES) {
        buf_close(&c->frame);
    }
    buf_clear(&c->frame);
    buf_add(&c->frame, c->raft_prefix, CORE_HEAD_BYTES - 1);
    buf_add_u8(&c->frame, (uint8_t)kind);
    return &c->frame;
}

void core_frame_send(struct core *c, uint64_t node)
{
    bool is_greeting = c->frame.data[CORE_HEAD_BYTES - 1] == CORE_FRAME_MEET;
    if (core_linked(c, node) && (is_greeting || !serving_refuses(c, node))) {
        c->opt.world.send(c->opt.world.ctx, node, buf_bytes(&c->frame));
    }
}

bool core_linked(const struct core *c, uint64_t node)
{
    return (c->linked & CLUSTER_NODE_BIT(node)) != 0;
}

bool core_is_leader(const struct core *c)
{
    return consensus_role(c->raft) == CLUSTER_LEADER;
}

static void proposal_lost(void *ctx, uint64_t cookie)
{
    struct core *c = ctx;
    c->events->proposal_lost(c->ctx, cookie);
}

void core_close_own(struct core *c)
{
    uint64_t incarnation = c->proposer.incarnation;
    if (incarnation == 0) {
        return;
    }
    lease_drop(&c->lease);
    c->submit_term = 0;
    barrier_debts_close(&c->debts);
    proposer_close(&c->proposer, proposal_lost, c);
    core_follow_barriers(c);
    c->events->incarnation_closed(c->ctx, incarnation);
}

/* ---- start and end */

static bool address_taken(const struct consensus_config *config,
                          const char *address)
{
    for (size_t i = 0; i < config->n; i++) {
        if (strcmp(config->servers[i].address, address) == 0) {
            return true;
        }
    }
    return false;
}

/* Sorted by id, so that all nodes make the same first entry of it. */
static int bootstrap_config(const struct core_options *opt,
                            struct consensus_config *out, char *error)
{
    out->n = 0;
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        for (size_t i = 0; i < opt->bootstrap_n; i++) {
            const struct cluster_member *m = &opt->bootstrap[i];
            if (m->id != id || address_taken(out, m->address)) {
                continue;
            }
            struct consensus_server *s = &out->servers[out->n++];
            *s = (struct consensus_server){.id = id, .voter = true};
            (void)snprintf(s->address, sizeof(s->address), "%s", m->address);
            break;
        }
    }
    if (out->n != opt->bootstrap_n) {
        (void)snprintf(error, 256,
                       "cluster_node lines need distinct ids from 1 to %u and "
                       "distinct addresses",
                       CLUSTER_NODES_MAX);
        return ERR_INVALID;
    }
    return 0;
}

static int options_check(const struct core_options *opt, char *error)
{
    if (opt->id < 1 || opt->id > CLUSTER_NODES_MAX) {
        (void)snprintf(error, 256, "node_id must be a number from 1 to %u",
                       CLUSTER_NODES_MAX);
        return ERR_INVALID;
    }
    if (opt->heartbeat_ms == 0 || opt->election_ms < 2 * opt->heartbeat_ms ||
        opt->lease_ms <= opt->election_ms || opt->lease_ask_ms == 0 ||
        opt->lease_ask_ms > opt->lease_ms / 4) {
        (void)snprintf(error, 256,
                       "the election timeout must be at least twice the "
                       "heartbeat interval, and the lease must be longer than "
                       "both the election timeout and four renewal intervals");
        return ERR_INVALID;
    }
    return 0;
}

void core_position_restore(struct core *c, const struct position *p)
{
    c->applied = p->index;
    c->applied_term = p->term;
    c->checkpoint_index = p->index;
    c->config_index = p->config_index;
    buf_clear(&c->config);
    buf_add(&c->config, p->config.p, p->config.len);
    c->roster = p->roster;
    c->lineage = p->lineage;
    time_seen(&c->time, p->stamp_ms);
    core_origin_set(c, p->origin);
}

static struct core *core_blank(const struct core_options *opt)
{
    struct core *c = mem_zalloc(1, sizeof(*c));
    c->opt = *opt;
    c->events = opt->events;
    c->ctx = opt->events_ctx;
    barrier_init(&c->barrier);
    read_index_init(&c->reads);
    proposer_init(&c->proposer, opt->proposal_bytes_max,
                  opt->proposal_count_max);
    time_init(&c->time, 0);
    core_origin_set(c, 0);
    return c;
}

static int raft_create(struct core *c, const struct core_start *start,
                       const struct position *at, char *error)
{
    struct consensus_config bootstrap;
    int rc = bootstrap_config(&c->opt, &bootstrap, error);
    if (rc != 0) {
        return rc;
    }
    bool empty = start->term == 0 && start->n == 0 && at->index == 0;
    /* A node with data uses the stored addresses, and a single one none. */
    for (size_t i = 0; empty && bootstrap.n > 1 && i < bootstrap.n; i++) {
        const struct consensus_server *s = &bootstrap.servers[i];
        if (address_classify(bytes_str(s->address)) == ADDRESS_MALFORMED) {
            (void)snprintf(error, 256,
                           "cluster_node %llu has the invalid address '%s': "
                           "expected a host name or IP address, and a port",
                           (unsigned long long)s->id, s->address);
            return ERR_INVALID;
        }
    }
    formation_init(&c->formation, &bootstrap, c->opt.id, c->opt.replica, empty);
    /* A node that lists only itself has nobody to ask. */
    uint32_t origin = 0;
    bool founds = formation_founds(&c->formation, &bootstrap, &origin);
    c->formation.may_found = c->formation.may_found && !founds;
    struct consensus_options opt = {
        .id = c->opt.id,
        .seed = c->opt.seed,
        .election_ms = c->opt.election_ms,
        .heartbeat_ms = c->opt.heartbeat_ms,
        .cache_bytes_max = c->opt.cache_bytes_max,
        .frame_prefix = bytes_of(c->raft_prefix, CORE_HEAD_BYTES),
        .defers = c->opt.rounds,
        .world = &c->opt.world};
    struct consensus_start from = {.now_ms = start->boot_ms,
                                   .term = start->term,
                                   .voted_for = start->voted_for,
                                   .index = at->index,
                                   .index_term = at->term,
                                   .config_index = at->config_index,
                                   .config = at->config,
                                   .records = start->records,
                                   .n = start->n,
                                   .bootstrap = founds ? &bootstrap : NULL};
    return consensus_create(&c->raft, &opt, &from, error);
}

int core_create(struct core **out, const struct core_options *opt,
                const struct core_start *start, char *error)
{
    assert(opt->serving_level <= opt->level);
    int rc = options_check(opt, error);
    if (rc != 0) {
        return rc;
    }
    struct position at = {0};
    if (start->position.len > 0 && position_decode(start->position, &at) != 0) {
        (void)snprintf(error, 256, "the checkpoint's position is corrupt");
        return ERR_CORRUPT;
    }
    if (at.roster.level > opt->level) {
        serving_describe_excess(opt, at.roster.level, error);
        return ERR_VERSION;
    }
    struct core *c = core_blank(opt);
    c->now = start->boot_ms;
    c->wall = start->wall_ms;
    c->contact = c->now; /* in an earlier life, for all that is known */
    c->parted = c->now;
    c->state_bytes = start->state_bytes;
    c->identity.restored_index = start->restored_index;
    c->identity.started_ms = c->now;
    c->stored = start->incarnation;
    c->claimed = start->incarnation;
    c->repair.fault = PLANTED(forget_stale) ? CLUSTER_DATA_INTACT : start->fault;
    if (at.index > 0) {
        core_position_restore(c, &at);
    }
    if (start->origin != 0) {
        c->replaces = start->replaces;
        core_origin_set(c, start->origin);
    }
    for (size_t i = 0; i <= CLUSTER_NODES_MAX; i++) {
        c->unlinked_since[i] = c->now;
    }
    rc = raft_create(c, start, &at, error);
    if (rc != 0) {
        core_destroy(c);
        return rc;
    }
    *out = c;
    return 0;
}

void core_destroy(struct core *c)
{
    if (c == NULL) {
        return;
    }
    consensus_destroy(c->raft);
    proposer_destroy(&c->proposer);
    barrier_close(&c->barrier);
    barrier_debts_close(&c->debts);
    buf_close(&c->frame);
    buf_close(&c->config);
    buf_close(&c->install);
    mem_free(c);
}

/* ---- a turn */

void core_role_sync(struct core *c)
{
    enum cluster_role role = consensus_role(c->raft);
    uint64_t leader = consensus_leader(c->raft);
    uint64_t term = consensus_term(c->raft);
    if (role == c->role && leader == c->leader && term == c->term) {
        return;
    }
    bool led = c->role == CLUSTER_LEADER;
    bool leads = role == CLUSTER_LEADER;
    bool new_reign = leads && (!led || term != c->term);
    if (led) {
        c->contact = c->now;
    }
    if (term != c->term) {
        c->parted = c->contact;
    }
    c->role = role;
    c->leader = leader;
    c->followed = leader != 0 && !leads ? leader : c->followed;
    c->term = term;
    c->lease.next_ask = c->now;
    if (!leads) {
        c->ready = false;
        c->transfer_to = 0;
    }
    if (new_reign) {
        core_lead_begin(c);
    }
    c->events->role(c->ctx, role, leader, term);
}

void core_turn(struct core *c, uint64_t boot_ms, uint64_t wall_ms)
{
    c->now = boot_ms > c->now ? boot_ms : c->now;
    c->wall = wall_ms;
    consensus_turn(c->raft, c->now);
    if (core_is_leader(c)) {
        lessor_awake(&c->lessor, c->now);
    }
    c->turned = true;
    core_role_sync(c);
}

static void submit(struct core *c)
{
    if (core_is_leader(c)) {
        core_lead_submit_own(c);
    } else {
        core_follow_submit(c);
    }
}

uint64_t core_bytes_since_checkpoint(const struct core *c)
{
    return consensus_bytes_after(c->raft, c->checkpoint_index) -
           consensus_bytes_after(c->raft, c->applied);
}

void core_request_checkpoint(struct core *c)
{
    if (!c->checkpoint_asked && c->applied > c->checkpoint_index) {
        c->checkpoint_asked = true;
        c->events->checkpoint_wanted(c->ctx);
    }
}

static void checkpoint_ask(struct core *c)
{
    uint64_t bytes = consensus_bytes_after(c->raft, c->checkpoint_index);
    if (bytes > c->opt.cache_bytes_max) {
        core_request_checkpoint(c);
    }
    /* Only committed entries count: no checkpoint could free the others. */
    uint64_t commit = consensus_commit(c->raft);
    commit = commit > c->applied ? commit : c->applied; /* libraft's can fall */
    bytes -= consensus_bytes_after(c->raft, commit);
    bool enough = c->held_since != 0 || bytes > 4 * c->opt.cache_bytes_max;
    consensus_throttle(c->raft,
                       !c->installing && (enough || monitor_is_frozen(c)));
}

static bool can_apply(const struct core *c)
{
    return !c->installing && c->applied < consensus_commit(c->raft) &&
           !monitor_is_frozen(c) && !repair_suspends(c) &&
           !repair_awaits_snapshot(c) &&
           (c->events->can_apply == NULL ||
            c->events->can_apply(c->ctx, monitor_is_omitted(c)));
}

bool core_apply(struct core *c, unsigned max)
{
    for (unsigned i = 0; i < max && can_apply(c); i++) {
        core_apply_one(c);
    }
    serving_settle(c);
    if (c->identity.changed) {
        core_meet_again(c);
    }
    monitor_applied(c);
    core_lead_settle(c);
    core_follow_settle(c);
    core_follow_barriers(c);
    submit(c);
    core_replicate_step(c);
    checkpoint_ask(c);
    core_role_sync(c);
    read_index_step(c);
    return can_apply(c);
}

static bool alone(const struct core *c)
{
    return consensus_members(c->raft) == CLUSTER_NODE_BIT(c->opt.id);
}

uint64_t core_next_timeout(const struct core *c)
{
    uint64_t next = consensus_next_timeout(c->raft);
    uint64_t lag_due = core_replicate_next(c);
    next = c->next_tick < next ? c->next_tick : next;
    next = lag_due < next ? lag_due : next;
    if (!core_is_leader(c) && c->lease.next_ask < next) {
        next = c->lease.next_ask;
    }
    return next > c->now ? next : c->now + 1;
}

void core_timeout(struct core *c)
{
    consensus_timeout(c->raft);
    core_role_sync(c);
    bool due = c->now >= c->next_tick ||
               (!core_is_leader(c) && c->now >= c->lease.next_ask);
    if (!due) {
        return;
    }
    monitor_tick(c);
    repair_tick(c);
    read_index_tick(c);
    /* Members that were left behind (offline.h) have yet to be declared down.
     */
    bool quiet =
        alone(c) && (c->roster.live & ~CLUSTER_NODE_BIT(c->opt.id)) == 0;
    c->next_tick =
        c->now + (quiet ? c->opt.lease_ms / 2 : c->opt.lease_ask_ms / 4);
    core_follow_tick(c);
    if (core_is_leader(c)) {
        core_lead_tick(c);
    }
    core_role_sync(c);
}

/* ---- the world answers */

void core_written(struct core *c, uint64_t op)
{
    consensus_written(c->raft, op);
    monitor_written(c);
    core_change_settle(c);
    core_role_sync(c);
}

void core_incarnation_stored(struct core *c, uint64_t incarnation)
{
    assert(incarnation == c->storing);
    c->storing = 0;
    c->stored = incarnation;
    c->wanted = incarnation;
    c->lease.next_ask = c->now;
    core_lead_settle(c);
}

static bool frame_ours(const struct core *c, uint32_t name, uint32_t origin,
                       uint8_t kind)
{
    return name == (uint32_t)c->opt.name_hash &&
           (origin == c->origin || origin == 0 || c->origin == 0 ||
            kind == CORE_FRAME_MEET);
}

void core_receive(struct core *c, uint64_t node, struct bytes frame)
{
    struct reader in = reader_of(frame);
    uint32_t name = reader_u32(&in);
    uint32_t origin = reader_u32(&in);
    uint8_t kind = reader_u8(&in);
    if (node < 1 || node > CLUSTER_NODES_MAX || node == c->opt.id ||
        in.failed || !frame_ours(c, name, origin, kind)) {
        return;
    }
    if (kind != CORE_FRAME_MEET &&
        (!c->formation.peers[node].present || core_is_foreign(c, node) ||
         serving_refuses(c, node))) {
        return;
    }
    c->heard_at[node] = c->now;
    struct bytes body = bytes_of(in.p, reader_left(&in));
    switch (kind) {
    case CORE_FRAME_MEET:
        core_meet_receive(c, node, origin, &in);
        break;
    case CORE_FRAME_RAFT:
        if ((c->met & CLUSTER_NODE_BIT(node)) != 0 &&
            serving_admits_message(c, node, body) &&
            identity_admits_message(c, body)) {
            monitor_receive_raft(c, node, body);
            core_change_settle(c);
        }
        break;
    case CORE_FRAME_SUBMIT:
        core_lead_receive_submit(c, node, &in);
        break;
    case CORE_FRAME_ASK:
        core_lead_receive_ask(c, node, &in);
        break;
    case CORE_FRAME_ANSWER:
        core_follow_receive_answer(c, node, &in);
        break;
    case CORE_FRAME_WANT:
        core_follow_receive_want(c, node, &in);
        break;
    case CORE_FRAME_REACHED:
        core_follow_receive_reached(c, node, &in);
        break;
    case CORE_FRAME_PROBE:
        monitor_receive_probe(c, node, &in);
        break;
    case CORE_FRAME_PROMPT:
        core_replicate_receive_prompt(c, node);
        break;
    case CORE_FRAME_READ:
        read_index_receive_request(c, node, &in);
        break;
    case CORE_FRAME_READ_REPLY:
        read_index_receive_reply(c, node, &in);
        break;
    default:
        break; /* of a later version */
    }
    core_role_sync(c);
    if (node == c->leader) {
        c->contact = c->now;
    }
}

void core_link(struct core *c, uint64_t node, bool up)
{
    assert(node >= 1 && node <= CLUSTER_NODES_MAX && node != c->opt.id);
    if (core_linked(c, node) && !up) {
        c->unlinked_since[node] = c->now;
        barrier_debts_forget(&c->debts, node);
        consensus_link_closed(c->raft, node);
    }
    c->linked &= ~CLUSTER_NODE_BIT(node);
    c->linked |= up ? CLUSTER_NODE_BIT(node) : 0;
    core_meet_link(c, node, up);
    if (!up) {
        return;
    }
    c->lease.next_ask = c->now;
    core_follow_reask(c, node);
    if (c->ready && roster_is_live(&c->roster, node)) {
        core_lead_tell(c, node, true);
    }
}

void core_unreachable(struct core *c, uint64_t node)
{
    assert(node >= 1 && node <= CLUSTER_NODES_MAX && node != c->opt.id);
    struct core_unreached *u = &c->unreached[node];
    if (!roster_is_live(&c->roster, node)) {
        return; /* known: nobody waits for it */
    }
    if (u->last == 0 || c->now > u->last + 2 * (uint64_t)c->opt.lease_ms) {
        u->since = c->now;
    }
    u->last = c->now;
}

void core_log_read(struct core *c, uint64_t node,
                   const struct core_record *records, size_t n)
{
    consensus_log_read(c->raft, node, records, n);
}

/* ---- commands */

int core_propose(struct core *c, struct bytes payload, uint64_t cookie)
{
    assert(cookie != 0);
    if (payload.len > c->opt.entry_bytes_max) {
        return ERR_TOOBIG;
    }
    return proposer_add(&c->proposer, payload, cookie, c->now);
}

void core_barrier(struct core *c, uint64_t index, uint64_t cookie)
{
    barrier_wait(&c->barrier, index, cookie);
}

void core_published(struct core *c, uint64_t index)
{
    if (index > c->published) {
        c->published = index;
        core_follow_barriers(c);
    }
}

/* ---- checkpoints and snapshots */

void core_position(struct core *c, struct buf *out)
{
    struct position p = {.index = c->applied,
                         .term = c->applied_term,
                         .stamp_ms = c->time.last,
                         .config_index = c->config_index,
                         .config = buf_bytes(&c->config),
                         .origin = c->origin,
                         .roster = c->roster,
                         .lineage = c->lineage};
    position_encode(&p, out);
}

uint64_t core_position_index(struct bytes position)
{
    struct position p;
    return position_decode(position, &p) == 0 ? p.index : 0;
}

void core_checkpointed(struct core *c, struct bytes position,
                       uint64_t state_bytes)
{
    struct position p;
    int rc = position_decode(position, &p);
    assert(rc == 0);
    (void)rc;
    c->checkpoint_asked = false;
    c->state_bytes = state_bytes;
    /* One from before the log was forgotten (meet.c) is nobody's. */
    if (p.index > c->checkpoint_index && p.index <= c->applied) {
        c->checkpoint_index = p.index;
        consensus_checkpointed(c->raft, p.index, p.term, p.config,
                               p.config_index, state_bytes);
    }
}

bool core_checkpoint_overdue(const struct core *c)
{
    return core_bytes_since_checkpoint(c) > c->opt.cache_bytes_max;
}

bool core_checkpoint_is_slow(const struct core *c)
{
    return core_bytes_since_checkpoint(c) > c->opt.cache_bytes_max / 2 * 3;
}

bool core_checkpoint_lags(const struct core *c)
{
    return core_bytes_since_checkpoint(c) > 2 * c->opt.cache_bytes_max;
}

void core_hold_log(struct core *c, bool hold)
{
    if (!hold) {
        c->held_since = 0;
    } else if (c->held_since == 0) {
        c->held_since = c->now;
    }
}

void core_set_log_budget(struct core *c, uint64_t bytes, bool crowded)
{
    consensus_set_log_budget(c->raft, bytes, crowded);
}

/* ---- disk and memory */

void core_report_resources(struct core *c, const struct resource_report *r)
{
    struct resource_report *own = &c->reports[c->opt.id];
    bool urgent = r->behind != own->behind || r->disk_low != own->disk_low ||
                  r->disk_budget != own->disk_budget ||
                  r->memory_low != own->memory_low || r->busy != own->busy;
    bool resized = r->storage_capacity != own->storage_capacity ||
                   r->memory_capacity != own->memory_capacity;
    *own = *r;
    if (!urgent && !resized) {
        return;
    }
    monitor_reported(c);
    if (core_is_leader(c)) {
        core_lead_summarize(c);
    } else {
        c->lease.next_ask = c->now;
    }
}

const struct resource_summary *core_resources(const struct core *c)
{
    return &c->resources;
}

/* ---- reading */

enum cluster_role core_role(const struct core *c)
{
    return consensus_role(c->raft);
}

bool core_follows(const struct core *c)
{
    return !core_is_leader(c) && consensus_leader(c->raft) != 0;
}

bool core_is_left_out(const struct core *c)
{
    return monitor_is_left_out(c);
}

uint64_t core_applied(const struct core *c)
{
    return c->applied;
}

uint64_t core_pending(const struct core *c)
{
    return c->proposer.next - c->proposer.first;
}

uint64_t core_lease_until(const struct core *c)
{
    if (c->proposer.incarnation == 0 || c->installing || repair_suspends(c) ||
        identity_halts(c)) {
        return 0;
    }
    uint64_t until = c->lease.until;
    if (core_is_leader(c) && c->ready) {
        uint64_t horizon = lessor_horizon(&c->lessor, consensus_voters(c->raft),
                                          c->opt.id, c->now);
        until = horizon > until ? horizon : until;
        until = alone(c) ? UINT64_MAX : until;
    }
    return until > c->now ? until : 0;
}

uint64_t core_live(const struct core *c)
{
    return c->roster.live;
}

static void status_members(const struct core *c, struct cluster_status *out)
{
    struct consensus_config config;
    consensus_configuration(c->raft, &config);
    out->member_count = config.n;
    for (size_t i = 0; i < config.n; i++) {
        const struct consensus_server *s = &config.servers[i];
        struct cluster_member *m = &out->members[i];
        *m = (struct cluster_member){
            .id = s->id,
            .voter = s->voter,
            .replica = s->replica,
            .joining = !s->voter && !s->serving && !s->leaving,
            .leaving = s->leaving,
            .live = roster_is_live(&c->roster, s->id),
            .incarnation = c->roster.nodes[s->id].incarnation,
            .linked = s->id == c->opt.id || core_linked(c, s->id),
            .empty = (c->blank & CLUSTER_NODE_BIT(s->id)) != 0,
            .match_index = s->id == c->opt.id
                               ? consensus_durable(c->raft)
                               : consensus_match(c->raft, s->id)};
        memcpy(m->address, s->address, sizeof(m->address));
    }
}

void core_status(const struct core *c, struct cluster_status *out)
{
    *out = (struct cluster_status){.id = c->opt.id,
                                   .role = consensus_role(c->raft),
                                   .leader = consensus_leader(c->raft),
                                   .term = consensus_term(c->raft),
                                   .first_index = consensus_first(c->raft),
                                   .last_index = consensus_last(c->raft),
                                   .commit_index = consensus_commit(c->raft),
                                   .applied_index = c->applied,
                                   .checkpoint_index = c->checkpoint_index,
                                   .incarnation = c->proposer.incarnation,
                                   .level = c->roster.level,
                                   .lease = core_lease_until(c) > c->now,
                                   .removed = c->removed_told,
                                   .proposals_pending = core_pending(c),
                                   .proposals_pending_bytes = c->proposer.bytes,
                                   .log_cache_bytes =
                                       consensus_cache_bytes(c->raft)};
    uint64_t last_term = consensus_last_term(c->raft);
    out->last_term = last_term != 0 ? last_term : c->applied_term;
    out->storage_capacity = c->resources.storage_capacity;
    out->memory_capacity = c->resources.memory_capacity;
    out->behind = c->resources.behind;
    out->stores = c->stores;
    out->progress = core_follow_progress(c);
    monitor_status(c, out);
    identity_status(c, out);
    core_grow_status(c, out);
    status_members(c, out);
}
