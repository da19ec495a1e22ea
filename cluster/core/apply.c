#include "base/error.h"
#include "base/log.h"
#include "cluster/core/internal.h"

#include <assert.h>

static void apply_command(struct core *c, const struct entry *e,
                          struct cluster_entry *at)
{
    if (!roster_take(&c->roster, e->node, e->incarnation, e->number)) {
        return;
    }
    at->payload = e->payload;
    at->mine =
        e->node == c->opt.id && e->incarnation == c->proposer.incarnation;
    if (at->mine) {
        at->cookie = proposer_applied(&c->proposer, e->number);
    }
    core_concerns(c, UINT64_MAX);
    c->events->apply(c->ctx, at);
    core_replicate_applied(c, e->node);
}

/* The leader takes commands of the new incarnation from number 1 on. */
static void lead_up(struct core *c, uint64_t node, uint64_t incarnation)
{
    if (!core_is_leader(c)) {
        return;
    }
    lessor_renewed(&c->lessor, node, c->now);
    health_forget(&c->monitor.health, node);
    c->downs &= ~CLUSTER_NODE_BIT(node);
    if (c->ready) {
        core_lead_summarize(c);
        intake_set(&c->intake, node, incarnation, 0);
        core_lead_tell(c, node, false);
    }
}

static void own_up(struct core *c, uint64_t incarnation)
{
    if (c->proposer.incarnation != 0 || incarnation != c->wanted) {
        return;
    }
    c->wanted = 0;
    lease_drop(&c->lease);
    proposer_open(&c->proposer, incarnation);
    /* Rounds of an earlier life are never mixed up with these. */
    c->barrier.seq = incarnation << 24;
    c->lease.next_ask = c->now;
    /* The previous incarnation's links say nothing about the new ones. */
    memset(c->unreached, 0, sizeof(c->unreached));
    c->events->incarnation_open(c->ctx, incarnation);
}

static void apply_up(struct core *c, const struct entry *e,
                     const struct cluster_entry *at)
{
    uint64_t closed = 0;
    if (!roster_up(&c->roster, e->node, e->incarnation, &closed)) {
        return;
    }
    if (closed != 0) {
        c->events->node_down(c->ctx, at, e->node, closed);
    }
    if (e->node == c->opt.id && c->proposer.incarnation != 0) {
        core_close_own(c);
    }
    barrier_forget(&c->barrier, e->node);
    /* Links to it may take as long from here on. */
    c->unlinked_since[e->node] = c->now;
    c->unreached[e->node] = (struct core_unreached){0};
    c->events->node_up(c->ctx, at, e->node, e->incarnation);
    c->push |= c->roster.live;
    lead_up(c, e->node, e->incarnation);
    if (e->node == c->opt.id) {
        own_up(c, e->incarnation);
    }
}

static void apply_down(struct core *c, const struct entry *e,
                       const struct cluster_entry *at)
{
    if (!roster_down(&c->roster, e->node, e->incarnation)) {
        return;
    }
    c->push |= c->roster.live;
    c->unreached[e->node] = (struct core_unreached){0};
    c->events->node_down(c->ctx, at, e->node, e->incarnation);
    if (e->node == c->opt.id && e->incarnation == c->proposer.incarnation) {
        core_close_own(c);
    }
}

static void apply_level(struct core *c, const struct entry *e,
                        struct cluster_entry *at)
{
    if (e->number > c->opt.level) {
        char text[SERVING_TEXT_SIZE];
        serving_describe_excess(&c->opt, e->number, text);
        fatal_exit("cluster", "%s", text);
    }
    if (e->number > c->roster.level) {
        c->roster.level = (uint32_t)e->number;
        at->level = c->roster.level;
        c->identity.changed |= c->serving.older != 0; /* serving_review() */
        c->events->level(c->ctx, at, c->roster.level);
    }
}

static void apply_entry(struct core *c, const struct log_entry *raw,
                        uint64_t index)
{
    struct entry e;
    int rc = entry_decode(raw->payload, &e);
    if (rc != 0) {
        fatal("cluster", "log entry %llu cannot be read: %s",
              (unsigned long long)index, error_text(rc));
    }
    time_seen(&c->time, e.stamp_ms);
    identity_apply(c, &e, raw->term, index, raw->payload);
    struct cluster_entry at = {.index = index,
                               .term = raw->term,
                               .stamp_ms = e.stamp_ms,
                               .node = e.node,
                               .incarnation = e.incarnation,
                               .number = e.number,
                               .level = c->roster.level};
    switch ((enum entry_kind)e.kind) {
    case ENTRY_COMMAND:
        apply_command(c, &e, &at);
        break;
    case ENTRY_UP:
        apply_up(c, &e, &at);
        break;
    case ENTRY_DOWN:
        apply_down(c, &e, &at);
        break;
    case ENTRY_LEVEL:
        apply_level(c, &e, &at);
        break;
    case ENTRY_LEASE:
        c->roster.lease_max_ms = (uint32_t)e.number;
        lessor_limit(&c->lessor, c->opt.lease_ms, c->roster.lease_max_ms);
        break;
    case ENTRY_TIME:
        if (entry_has_first_command(&e, at.level)) {
            at.payload = e.payload;
            c->events->apply(c->ctx, &at);
        }
        break;
    }
}

static void apply_config(struct core *c, const struct log_entry *raw,
                         uint64_t index)
{
    bool was_member = false;
    struct consensus_config before;
    if (c->config.len > 0 &&
        consensus_config_decode(buf_bytes(&c->config), &before) == 0) {
        for (size_t i = 0; i < before.n; i++) {
            was_member = was_member || before.servers[i].id == c->opt.id;
        }
    }
    buf_clear(&c->config);
    buf_add(&c->config, raw->payload.p, raw->payload.len);
    c->config_index = index;
    if (index == 1 && c->replaces == 0) {
        core_origin_set(c, consensus_origin(raw->payload));
    }
    consensus_config_applied(c->raft, index);
    core_change_applied(c);
    bool member =
        (consensus_members(c->raft) & CLUSTER_NODE_BIT(c->opt.id)) != 0;
    c->removed_told = c->removed_told && !member;
    if (was_member && !member && !c->removed_told) {
        c->removed_told = true;
        c->events->removed(c->ctx);
    }
}

bool core_peek(const struct core *c, uint64_t index, struct bytes *out,
               uint64_t *proposer)
{
    const struct log_entry *raw = consensus_entry(c->raft, index);
    struct entry e;
    bool command = raw != NULL && raw->type == CONSENSUS_COMMAND &&
                   entry_decode(raw->payload, &e) == 0 &&
                   e.kind == ENTRY_COMMAND;
    *out = command ? e.payload : (struct bytes){0};
    if (proposer != NULL) {
        *proposer = command ? e.node : 0;
    }
    return raw != NULL;
}

void core_apply_one(struct core *c)
{
    uint64_t index = c->applied + 1;
    const struct log_entry *held = consensus_entry(c->raft, index);
    assert(held != NULL);
    /* The user may finish a checkpoint meanwhile, which trims the cache. */
    struct log_entry raw = *held;
    log_block_ref(raw.block);
    if (raw.type == CONSENSUS_COMMAND) {
        apply_entry(c, &raw, index);
    } else if (raw.type == CONSENSUS_CHANGE) {
        apply_config(c, &raw, index);
    }
    log_block_unref(raw.block);
    c->applied = index;
    c->applied_term = raw.term;
    if (index <= c->barrier_index) {
        c->push |= c->roster.live;
    }
}
