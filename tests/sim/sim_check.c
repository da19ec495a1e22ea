/* What must never be seen, whatever fails. */
#include "tests/sim/sim_world.h"

#include "base/hash.h"
#include "base/mem.h"
#include "cluster/core/greeting.h"
#include "cluster/core/internal.h"

#include <assert.h>

struct sim_barrier {
    uint64_t cookie, index;
    uint64_t acked; /* largest index acknowledged when it was asked for */
};

/* One leader per term (Raft 5.2). */
void sim_check_role(struct sim_node *n, enum cluster_role role, uint64_t term)
{
    if (role != CLUSTER_LEADER) {
        return;
    }
    struct sim *s = n->sim;
    void *self = (void *)(uintptr_t)n->id;
    void *before = u64map_get(&s->leaders, term);
    if (before == NULL) {
        (void)u64map_put(&s->leaders, term, self);
        sim_totals.elections++;
    } else if (before != self) {
        sim_fail("two leaders in term %llu", (unsigned long long)term);
    }
}

/* No schedule founds two clusters. */
void sim_check_origin(struct sim_node *n)
{
    struct sim *s = n->sim;
    struct cluster_status st;
    core_status(n->core, &st);
    if (s->origin != 0 && st.origin != 0 && st.origin != s->origin) {
        sim_fail("node %llu is in a second cluster", (unsigned long long)n->id);
    }
    s->origin = s->origin != 0 ? s->origin : st.origin;
}

/* The leader takes the vote of a node that greets as blank. A node that has
 * applied entries, and has found no fault in its data, must keep its vote. */
void sim_check_greeting(const struct sim_node *n, struct bytes frame)
{
    assert(frame.len > CORE_HEAD_BYTES);
    struct reader in = reader_of(
        bytes_of(frame.p + CORE_HEAD_BYTES, frame.len - CORE_HEAD_BYTES));
    struct greeting g;
    if (!greeting_decode(&g, &in)) {
        sim_fail("node %d sends a truncated greeting", (int)n->id);
    } else if (g.blank && n->last_index > 0 &&
               n->disk.fault == CLUSTER_DATA_INTACT) {
        sim_fail("node %d has intact data, but greets as blank", (int)n->id);
    }
}

static struct sim_applied *applied_at(struct sim *s, uint64_t index)
{
    index &= UINT32_MAX; /* a restore skips only multiples of 2^32, and a few */
    size_t before = s->applied_cap;
    s->applied = mem_grow(s->applied, &s->applied_cap, (size_t)index + 1,
                          sizeof(*s->applied));
    if (s->applied_cap > before) {
        memset(s->applied + before, 0,
               (s->applied_cap - before) * sizeof(*s->applied));
    }
    return &s->applied[index];
}

static uint64_t entry_hash(const struct cluster_entry *e)
{
    uint64_t fields[] = {e->index, e->term,        e->stamp_ms,
                         e->node,  e->incarnation, e->number};
    uint64_t h = hash_stable(1, fields, sizeof(fields));
    return hash_stable(h, e->payload.p, e->payload.len) | 1;
}

void sim_check_applied(struct sim_node *n, const struct cluster_entry *e)
{
    struct sim *s = n->sim;
    if (e->index <= n->last_index || e->stamp_ms < n->last_stamp) {
        sim_fail("node %llu: index %llu after %llu, stamp %llu after %llu",
                 (unsigned long long)n->id, (unsigned long long)e->index,
                 (unsigned long long)n->last_index,
                 (unsigned long long)e->stamp_ms,
                 (unsigned long long)n->last_stamp);
    }
    n->last_index = e->index;
    n->last_stamp = e->stamp_ms;
    struct sim_applied *a = applied_at(s, e->index);
    uint64_t h = entry_hash(e);
    if (a->entry == 0) {
        a->entry = h;
        sim_totals.commits++;
    } else if (a->entry != h) {
        sim_fail("node %llu applied another entry at %llu",
                 (unsigned long long)n->id, (unsigned long long)e->index);
    }
    s->top = e->index > s->top ? e->index : s->top;
    if (e->mine) {
        sim_totals.acked++;
        s->acked = e->index > s->acked ? e->index : s->acked;
    }
}

/* The state after `index`, or as loaded from a snapshot at it. */
void sim_check_state(struct sim_node *n, uint64_t index)
{
    struct sim *s = n->sim;
    if (index % s->opt.machine->hash_every != 0) {
        return;
    }
    struct sim_applied *a = applied_at(s, index);
    uint64_t h = s->opt.machine->hash(n->machine) | 1;
    if (a->state == 0) {
        a->state = h;
    } else if (a->state != h) {
        sim_fail("node %llu has another state at %llu",
                 (unsigned long long)n->id, (unsigned long long)index);
    }
}

static bool lease_valid(const struct sim_node *n)
{
    return n->alive && n->incarnation != 0 && n->lease_until > sim_boot_ms(n);
}

/* Promise 1: nobody acknowledges who was declared down somewhere, nor without
 * knowing what a barrier made known to all. */
void sim_check_lease(struct sim_node *n)
{
    struct sim *s = n->sim;
    if (!lease_valid(n) || n->outsider) {
        return;
    }
    if (n->incarnation <= s->closed[n->id]) {
        sim_fail("node %llu has a lease for incarnation %llu, which is down",
                 (unsigned long long)n->id, (unsigned long long)n->incarnation);
    }
    /* Whoever came up behind it has no client yet that could have published
     * before its workers hear of all routes. */
    if (n->published < s->barrier_index && n->up_index <= s->barrier_index) {
        sim_fail("node %llu may acknowledge at %llu, a barrier is at %llu",
                 (unsigned long long)n->id, (unsigned long long)n->published,
                 (unsigned long long)s->barrier_index);
    }
}

void sim_check_closed(struct sim *s, uint64_t node, uint64_t incarnation)
{
    if (incarnation > s->closed[node]) {
        s->closed[node] = incarnation;
        sim_totals.downs++;
        sim_check_lease(&s->nodes[node]);
    }
}

void sim_check_barrier_wait(struct sim_node *n, uint64_t index, uint64_t cookie,
                            uint64_t *id)
{
    struct sim *s = n->sim;
    struct sim_barrier *b = mem_zalloc(1, sizeof(*b));
    *b = (struct sim_barrier){cookie, index, s->acked};
    *id = ++s->barrier_id;
    (void)u64map_put(&s->barriers, *id, b);
}

uint64_t sim_check_barrier_done(struct sim_node *n, uint64_t id, bool ok)
{
    struct sim *s = n->sim;
    struct sim_barrier *b = u64map_remove(&s->barriers, id);
    if (b == NULL) {
        sim_fail("barrier %llu came back twice", (unsigned long long)id);
        return 0;
    }
    ok = ok && !n->outsider;
    if (ok && core_applied(n->core) < b->acked) {
        sim_fail("node %llu is past a barrier at %llu, but %llu was "
                 "acknowledged before",
                 (unsigned long long)n->id,
                 (unsigned long long)core_applied(n->core),
                 (unsigned long long)b->acked);
    }
    if (ok && b->index > s->barrier_index) {
        s->barrier_index = b->index;
        for (unsigned i = 1; i <= s->opt.nodes; i++) {
            sim_check_lease(&s->nodes[i]);
        }
    }
    sim_totals.barriers += ok;
    uint64_t cookie = b->cookie;
    mem_free(b);
    return cookie;
}

/* A confirmed read sees whatever any node had applied before it began. */
static void read_done(struct cluster_read *r, bool current)
{
    struct sim_node *n = container_of(r, struct sim_node, read);
    if (current && core_applied(n->core) < n->read_top) {
        sim_fail("node %d reads at %d, but %d was applied before", (int)n->id,
                 (int)core_applied(n->core), (int)n->read_top);
    }
    sim_totals.reads += current;
    r->done = NULL;
}

void sim_node_read(struct sim_node *n)
{
    /* Wrong disks can fork the history. */
    if (n->read.done == NULL && n->sim->opt.machine != &sim_mistakes) {
        n->read = (struct cluster_read){.deadline_ms = sim_boot_ms(n) + 1000,
                                        .done = read_done};
        n->read_top = n->sim->top;
        core_read(n->core, &n->read);
    }
}

void sim_check_close(struct sim *s)
{
    size_t cursor = 0;
    uint64_t key = 0;
    void *b = u64map_next(&s->barriers, &cursor, &key);
    while (b != NULL) {
        mem_free(b);
        b = u64map_next(&s->barriers, &cursor, &key);
    }
    u64map_close(&s->barriers);
    u64map_close(&s->leaders);
    mem_free(s->applied);
}

bool sim_check_converged(struct sim *s)
{
    struct sim_node *leader = sim_leader(s);
    if (leader == NULL) {
        return false;
    }
    struct cluster_status l;
    core_status(leader->core, &l);
    uint64_t hash = s->opt.machine->hash(leader->machine);
    uint64_t members = 0;
    for (size_t i = 0; i < l.member_count; i++) {
        struct sim_node *n = &s->nodes[l.members[i].id];
        struct cluster_status st;
        if (!n->alive || n->paused || l.members[i].joining ||
            l.members[i].leaving) {
            return false;
        }
        core_status(n->core, &st);
        if (s->opt.machine->rests != NULL &&
            !s->opt.machine->rests(n->machine)) {
            return false;
        }
        if (!st.lease || st.proposals_pending != 0 ||
            st.applied_index != l.commit_index || st.leader != leader->id ||
            s->opt.machine->hash(n->machine) != hash) {
            return false;
        }
        members |= CLUSTER_NODE_BIT(n->id);
    }
    return core_live(leader->core) == members;
}
