#include "cluster/core/identity.h"

#include "base/hash.h"
#include "base/planted.h"
#include "cluster/core/internal.h"
#include "cluster/raft/wire.h"

/* ---- reports */

/* A node that has just started does not know which entries are committed. But
 * ENTRY_UP repeats the nonce only after that was committed. */
static void scan_unapplied(const struct core *c, struct data_report *r)
{
    for (uint64_t i = core_first_unapplied(c);
         i <= consensus_last(c->raft) && (r->lineage.nonce == 0 || !r->used);
         i++) {
        const struct log_entry *held = consensus_entry(c->raft, i);
        struct entry e;
        if (held != NULL && held->type == CONSENSUS_COMMAND &&
            entry_decode(held->payload, &e) == 0 && e.kind == ENTRY_UP) {
            r->used = true;
            r->lineage.nonce = e.number;
        }
    }
}

void identity_report(const struct core *c, struct data_report *out)
{
    *out = (struct data_report){.present = true,
                                .fault = (uint8_t)c->repair.fault,
                                .members = consensus_members(c->raft),
                                .applied = c->applied,
                                .applied_term = c->applied_term,
                                .lineage = c->lineage};
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        out->used = out->used || c->roster.nodes[id].incarnation != 0;
    }
    scan_unapplied(c, out);
    if (c->identity.restored_index != 0) {
        out->restored_index = c->identity.restored_index;
        memcpy(out->restored_at, c->opt.address, sizeof out->restored_at);
    }
    if (c->relocating) {
        memcpy(out->moved_to, c->opt.address, sizeof out->moved_to);
    }
}

void data_report_encode(const struct data_report *r, struct buf *out)
{
    buf_add_u8(out, r->used);
    buf_add_u8(out, r->fault);
    buf_add_u64(out, r->members);
    buf_add_u64(out, r->applied);
    buf_add_u64(out, r->applied_term);
    lineage_encode(&r->lineage, out);
    buf_add_blob(out, bytes_str(r->moved_to));
}

void data_report_decode(struct data_report *r, struct reader *in)
{
    *r = (struct data_report){.present = true};
    r->used = reader_u8(in) != 0;
    r->fault = reader_u8(in);
    r->members = reader_u64(in);
    r->applied = reader_u64(in);
    r->applied_term = reader_u64(in);
    lineage_decode(&r->lineage, in);
    struct bytes address = reader_blob(in);
    if (address.len >= sizeof r->moved_to || r->fault >= CLUSTER_DATA_FAULTS) {
        in->failed = true;
    } else if (address.len > 0) {
        memcpy(r->moved_to, address.p, address.len);
    }
}

/* ---- entries */

void identity_stamp(const struct core *c, struct entry *e)
{
    uint64_t random = hash_stable(c->opt.seed, &c->wall, sizeof c->wall);
    if (e->kind == ENTRY_UP) {
        e->number = c->lineage.nonce;
    } else if (e->kind == ENTRY_TIME && c->lineage.nonce != 0) {
        e->incarnation = random;
    } else if (e->kind == ENTRY_LEVEL && e->number >= LINEAGE_LEVEL) {
        struct data_report own;
        identity_report(c, &own);
        e->incarnation = lineage_make_nonce(random, own.used);
    }
}

void identity_apply(struct core *c, const struct entry *e, uint64_t term,
                    uint64_t index, struct bytes encoded)
{
    if (e->kind == ENTRY_LEVEL && c->lineage.nonce == 0) {
        c->lineage.nonce = e->incarnation;
    }
    if (lineage_note(&c->lineage, term, index, encoded)) {
        c->identity.changed = true;
    }
}

/* ---- peers */

static bool is_other_cluster(const struct core *c,
                             const struct data_report *own, uint32_t origin,
                             const struct data_report *peer)
{
    uint64_t ours = own->lineage.nonce;
    uint64_t theirs = peer->lineage.nonce;
    return (origin != 0 && c->origin != 0 && origin != c->origin) ||
           lineage_excludes(ours, theirs, peer->used) ||
           lineage_excludes(theirs, ours, own->used);
}

void identity_compare(struct core *c, const struct data_report *own,
                      uint64_t node)
{
    struct identity *self = &c->identity;
    const struct data_report *peer = &self->peers[node];
    uint64_t bit = CLUSTER_NODE_BIT(node);
    bool known = (self->foreign & bit) != 0;
    self->foreign &= ~bit;
    self->forked &= ~bit;
    if (PLANTED(merge_clusters)) {
        return;
    }
    if (is_other_cluster(c, own, c->formation.peers[node].origin, peer)) {
        self->foreign |= bit;
    } else if (lineage_forked(&own->lineage, own->applied, &peer->lineage,
                              peer->applied)) {
        self->foreign |= bit;
        self->forked |= bit;
        /* Only a checkpoint proves after a restart what was committed. */
        core_request_checkpoint(c);
    }
    if (!known && (self->foreign & bit) != 0) {
        core_grow_log_conflict(c, node);
    }
}

void identity_link_down(struct core *c, uint64_t node)
{
    c->identity.peers[node] = (struct data_report){0};
    c->identity.foreign &= ~CLUSTER_NODE_BIT(node);
    c->identity.forked &= ~CLUSTER_NODE_BIT(node);
}

bool core_is_foreign(const struct core *c, uint64_t node)
{
    return (c->identity.foreign & CLUSTER_NODE_BIT(node)) != 0;
}

bool identity_admits_snapshot(const struct core *c, const struct position *p)
{
    struct data_report own;
    const struct data_report sender = {.lineage = p->lineage};
    identity_report(c, &own);
    return !is_other_cluster(c, &own, p->origin, &sender) &&
           !lineage_forked(&c->lineage, c->applied, &p->lineage, p->index);
}

/* A peer that has applied more than a log with this end holds, or 0. */
static uint64_t peer_beyond(const struct core *c, uint64_t term, uint64_t index)
{
    CLUSTER_FOREACH_NODE (id, c->linked & ~c->identity.foreign) {
        const struct data_report *peer = &c->identity.peers[id];
        if (peer->lineage.nonce != 0 &&
            (peer->applied_term > term || peer->applied > index)) {
            return id;
        }
    }
    return 0;
}

static uint64_t peer_beyond_own_log(const struct core *c)
{
    uint64_t term = consensus_last_term(c->raft);
    return peer_beyond(c, term != 0 ? term : c->applied_term,
                       consensus_last(c->raft));
}

/* Terms never fall, so the last entry that overlaps decides. */
static bool overwrites_applied(const struct core *c,
                               const struct consensus_message *m,
                               struct reader *records)
{
    if (m->index > c->applied || m->term < consensus_term(c->raft)) {
        return false;
    }
    uint64_t index = m->index;
    uint64_t term = m->index_term;
    for (;
         index < c->applied && index - m->index < m->count && !records->failed;
         index++) {
        term = consensus_record_decode(records).term;
    }
    return index == c->applied ? term != c->applied_term
                               : term > c->applied_term;
}

bool identity_admits_message(const struct core *c, struct bytes body)
{
    struct reader in = reader_of(body);
    struct consensus_message m;
    if (consensus_message_decode(&in, &m) != 0) {
        return true; /* Raft reports it */
    }
    switch (m.type) {
    case CONSENSUS_APPEND:
        return !overwrites_applied(c, &m, &in);
    case CONSENSUS_VOTE:
        return peer_beyond(c, m.index_term, m.index) == 0;
    case CONSENSUS_VOTE_RESULT:
        return (m.flags & CONSENSUS_FLAG_YES) == 0 ||
               peer_beyond_own_log(c) == 0;
    default:
        return true;
    }
}

static bool is_successor(const struct core *c,
                         const struct consensus_server *member)
{
    const struct data_report *peer = &c->identity.peers[member->id];
    uint64_t others = c->identity.foreign & ~c->identity.forked;
    /* A restore continues at an index that grows with the date. */
    if ((others & CLUSTER_NODE_BIT(member->id)) == 0 ||
        peer->restored_index <= consensus_last(c->raft)) {
        return false;
    }
    /* A node dials only its members, so this one has dialed that member. */
    if ((peer->members & CLUSTER_NODE_BIT(c->opt.id)) == 0) {
        return true;
    }
    /* Or else it may be a copy elsewhere, or another cluster's volume. */
    return peer->lineage.nonce == c->lineage.nonce &&
           strcmp(peer->restored_at, member->address) == 0;
}

uint64_t core_successor(const struct core *c)
{
    if (c->identity.foreign == 0) {
        return 0;
    }
    struct consensus_config config;
    consensus_configuration(c->raft, &config);
    for (size_t i = 0; i < config.n; i++) {
        if (is_successor(c, &config.servers[i])) {
            return config.servers[i].id;
        }
    }
    return 0;
}

bool identity_has_met_members(const struct core *c)
{
    if (c->now >= c->identity.started_ms + c->opt.first_dial_ms) {
        return true;
    }
    CLUSTER_FOREACH_NODE (id, consensus_members(c->raft)) {
        if (id != c->opt.id && !c->formation.peers[id].present) {
            return false;
        }
    }
    return true;
}

/* A removed node stops no cluster. Neither does a disk from before the cluster
 * grew, which runs alone; it is stopped by the others instead. */
bool identity_halts(const struct core *c)
{
    uint64_t self = CLUSTER_NODE_BIT(c->opt.id);
    CLUSTER_FOREACH_NODE (id, c->identity.forked) {
        uint64_t members = consensus_members(c->raft);
        if ((c->identity.peers[id].members & self) != 0 &&
            (members == self || (members & CLUSTER_NODE_BIT(id)) != 0)) {
            return true;
        }
    }
    return core_successor(c) != 0;
}

void identity_status(const struct core *c, struct cluster_status *out)
{
    /* Restore, recovery and salvage keep the nonce, and draw a new origin. */
    uint8_t origin[4];
    (void)bytes_put_u32(origin, c->origin);
    if (c->lineage.nonce != 0) {
        out->identity = hash_stable(c->lineage.nonce, origin, sizeof origin);
    }
    out->foreign = c->identity.foreign;
    out->forked = c->identity.forked;
    out->successor = core_successor(c);
    out->halted = identity_halts(c);
    out->ahead_node = peer_beyond_own_log(c);
    uint64_t older = c->serving.barred & ~out->foreign;
    out->older_node = older != 0 ? (uint64_t)__builtin_ctzll(older) : 0;
    CLUSTER_FOREACH_NODE (id, c->linked & ~out->foreign) {
        out->data_faults[id] = c->identity.peers[id].fault;
    }
    out->data_faults[c->opt.id] = (uint8_t)c->repair.fault;
}
