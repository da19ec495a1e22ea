/* What goes wrong, and its repair. */
#include "tests/sim/sim_world.h"

#include "base/error.h"
#include "cluster/core/internal.h"

#include <stdio.h>

enum fault {
    FAULT_CRASH,
    FAULT_CRASH_ALL,
    FAULT_PAUSE,
    FAULT_CUT_ONE_WAY,
    FAULT_CUT_BOTH,
    FAULT_ISOLATE,
    FAULT_RESET,
    FAULT_TRANSFER,
    FAULT_MEMBER,
    FAULT_CLOCK,
    FAULT_LOSS,
    FAULT_KINDS,
};

static struct sim_node *any_node(struct sim *s)
{
    return &s->nodes[1 + sim_below(s, s->opt.nodes)];
}

static void restart_later(struct sim *s, struct sim_node *n)
{
    uint64_t longest = s->storm && sim_below(s, 4) != 0 ? 50 : 3000;
    sim_schedule(s, (1 + sim_below(s, longest)) * SIM_MS,
                 (struct sim_event){.kind = SIM_START, .node = n->id});
}

static void crash(struct sim *s)
{
    struct sim_node *n = any_node(s);
    if (n->alive) {
        sim_node_crash(n, sim_below(s, 4) == 0);
        restart_later(s, n);
    }
}

static void crash_all(struct sim *s)
{
    if (sim_below(s, 4) != 0) {
        return;
    }
    for (unsigned i = 1; i <= s->opt.nodes; i++) {
        if (s->nodes[i].alive) {
            sim_node_crash(&s->nodes[i], false);
            restart_later(s, &s->nodes[i]);
        }
    }
}

/* As SIGSTOP: the clock goes on, what comes in waits. */
static void pause_node(struct sim *s)
{
    struct sim_node *n = any_node(s);
    if (!n->alive || n->paused) {
        return;
    }
    n->paused = true;
    sim_schedule(
        s, (20 + sim_below(s, 4000)) * SIM_MS,
        (struct sim_event){.kind = SIM_RESUME, .node = n->id, .life = n->life});
}

/* A connection over which nothing comes is given up by and by. */
static void cut(struct sim *s, uint64_t a, uint64_t b)
{
    if (a != b) {
        s->links[a][b].cut = true;
        if (sim_below(s, 2) == 0) {
            sim_links_reset(s, a, b, sim_below(s, 2000 * SIM_MS));
        }
    }
}

static void cut_one_way(struct sim *s)
{
    cut(s, any_node(s)->id, any_node(s)->id);
}

static void cut_both(struct sim *s)
{
    uint64_t a = any_node(s)->id;
    uint64_t b = any_node(s)->id;
    cut(s, a, b);
    cut(s, b, a);
}

static void isolate(struct sim *s)
{
    uint64_t a = any_node(s)->id;
    for (uint64_t b = 1; b <= s->opt.nodes; b++) {
        cut(s, a, b);
        cut(s, b, a);
    }
}

static void reset(struct sim *s)
{
    uint64_t a = any_node(s)->id;
    uint64_t b = any_node(s)->id;
    if (a != b && s->links[a][b].up) {
        sim_links_reset(s, a, b, 1000);
    }
}

static void uncut(struct sim *s)
{
    for (unsigned a = 1; a <= s->opt.nodes; a++) {
        for (unsigned b = 1; b <= s->opt.nodes; b++) {
            s->links[a][b].cut = false;
        }
    }
}

static void transfer(struct sim *s)
{
    struct sim_node *n = sim_leader(s);
    if (n == NULL || n->paused) {
        return;
    }
    sim_turn_begin(n);
    uint64_t to = sim_below(s, 2) == 0 ? 0 : any_node(s)->id;
    sim_totals.transfers += core_transfer(n->core, to) == 0;
    sim_turn_end(n);
}

/* A node that was removed for good loses its disk. */
static void wipe(struct sim *s, struct sim_node *leader, struct sim_node *n)
{
    struct cluster_status st;
    core_status(leader->core, &st);
    bool member = false;
    for (size_t i = 0; i < st.member_count; i++) {
        member = member || st.members[i].id == n->id;
    }
    /* All is committed, so is the configuration. */
    if (!member && st.commit_index == st.last_index && sim_below(s, 2) == 0) {
        if (n->alive) {
            sim_node_crash(n, false);
            restart_later(s, n);
        }
        sim_node_wipe(n, true);
    }
}

/* All but this one have a past, and are enough without it. */
static bool may_lose(const struct sim *s, const struct cluster_status *st,
                     const struct sim_node *n)
{
    size_t voters = 0;
    bool own = false;
    for (unsigned i = 1; i <= s->opt.nodes; i++) {
        if (s->nodes[i].disk.term > st->term) {
            return false; /* the members may be others by now */
        }
        /* An answer that is on its way may confirm a removal. With this disk
         * lost too, one voter of three would be left. */
        if (s->nodes[i].core != NULL && s->nodes[i].core->removing != 0) {
            return false;
        }
    }
    for (size_t i = 0; i < st->member_count; i++) {
        const struct cluster_member *m = &st->members[i];
        const struct sim_disk *d = &s->nodes[m->id].disk;
        /* One that lost its own may have the first entry again, of term 1. */
        if (m->joining || m->leaving || d->n == 0 || d->incarnation == 0 ||
            d->term < st->term) {
            return false;
        }
        voters += m->voter;
        own = own || m->id == n->id;
    }
    return own && voters >= 3;
}

/* False: the others cannot do without its disk now. */
static bool stop_if_spare(struct sim *s, struct sim_node *n)
{
    struct sim_node *leader = sim_leader(s);
    if (leader == NULL) {
        return false;
    }
    struct cluster_status st;
    core_status(leader->core, &st);
    if (st.commit_index != st.last_index || !may_lose(s, &st, n)) {
        return false;
    }
    if (n->alive) {
        sim_node_crash(n, false);
        restart_later(s, n);
    }
    return true;
}

/* A voter's disk is replaced by an empty one; its configuration may still name
 * the first members. */
static void lose(struct sim *s)
{
    struct sim_node *n = any_node(s);
    if (n == sim_leader(s) || !stop_if_spare(s, n)) {
        return;
    }
    /* Who began the cluster alone would begin another one. */
    sim_node_wipe(n, sim_below(s, 2) == 0 || s->bootstrap_n == 1);
    sim_totals.losses++;
}

/* Adds a node that is missing, removes one, or changes its role or address. */
static void member(struct sim *s)
{
    struct sim_node *leader = sim_leader(s);
    if (leader == NULL || leader->paused) {
        return;
    }
    struct sim_node *n = any_node(s);
    wipe(s, leader, n);
    sim_turn_begin(leader);
    char address[64];
    (void)snprintf(address, sizeof(address), "again%d:1", (int)n->id);
    int rc = core_member_add(leader->core, n->id, address);
    if (rc == ERR_EXISTS && sim_below(s, 2) == 0) {
        struct cluster_status st;
        core_status(leader->core, &st);
        if (st.member_count > 2) {
            rc = core_member_remove(leader->core, n->id);
        }
    }
    if (rc == ERR_EXISTS && s->replicas != 0) {
        rc = core_member_set_voter(leader->core, n->id, sim_below(s, 2) == 0);
    }
    if (rc == ERR_EXISTS) {
        rc = core_member_move(leader->core, n->id, address);
    }
    sim_trace(s, "leader %d: change of member %d: %d", (int)leader->id,
              (int)n->id, rc);
    sim_totals.changes += rc == 0;
    sim_turn_end(leader);
}

static void clock_jump(struct sim *s)
{
    any_node(s)->wall_offset_ms += (int64_t)sim_below(s, 20000) - 10000;
}

void sim_fault(struct sim *s)
{
    static void (*const faults[FAULT_KINDS])(struct sim *) = {
        [FAULT_CRASH] = crash,       [FAULT_CRASH_ALL] = crash_all,
        [FAULT_PAUSE] = pause_node,  [FAULT_CUT_ONE_WAY] = cut_one_way,
        [FAULT_CUT_BOTH] = cut_both, [FAULT_ISOLATE] = isolate,
        [FAULT_RESET] = reset,       [FAULT_TRANSFER] = transfer,
        [FAULT_MEMBER] = member,     [FAULT_CLOCK] = clock_jump,
        [FAULT_LOSS] = lose,
    };
    if (s->calm) {
        return;
    }
    uint64_t kind = sim_below(s, FAULT_KINDS);
    if (s->storm && sim_below(s, 4) != 0) {
        kind = FAULT_CRASH;
    }
    if ((s->faults & 1u << kind) != 0) {
        faults[kind](s);
    }
    if (sim_below(s, 3) == 0) {
        uncut(s);
    }
    uint64_t longest = s->storm && sim_below(s, 3) != 0 ? 150 : 1200;
    sim_schedule(s, (10 + sim_below(s, longest)) * SIM_MS,
                 (struct sim_event){.kind = SIM_FAULT});
}

/* A voter, also the leader, goes down and finds its log damaged; its operator
 * runs avocetd --rejoin. One at a time: the others have what it promised. */
static void damage(struct sim *s, struct sim_node *n)
{
    if (!stop_if_spare(s, n)) {
        return;
    }
    if (n->disk.n > 0) { /* its last write may have emptied it */
        sim_damage(n);
        /* As offline_forget(): a term, and the configuration as it was. */
        sim_node_wipe(n, n->wiped);
        n->disk.term = 1;
    }
}

/* A disk hangs, or a sync on it fails: then its node stops, and nobody knows
 * which of the writes under way took place. */
void sim_disk_fault(struct sim *s)
{
    if (s->calm) {
        return;
    }
    struct rand *r = &s->disk_random;
    struct sim_node *n = &s->nodes[1 + rand_below(r, s->opt.nodes)];
    if (s->opt.damage && rand_below(r, 2) == 0) {
        damage(s, n);
    } else if (s->opt.damage && n->alive && !n->paused && rand_below(r, 3) == 0) {
        sim_turn_begin(n);
        core_report_fault(n->core, CLUSTER_DATA_DAMAGED);
        sim_turn_end(n);
        sim_totals.mistakes++;
    } else if (rand_below(r, 3) != 0) {
        n->disk_hangs_until = s->now + rand_below(r, 6000 * SIM_MS);
        sim_totals.hangs++;
    } else if (n->alive && n->disk_busy) {
        sim_trace(s, "node %d: a sync fails", (int)n->id);
        sim_node_crash(n, false);
        restart_later(s, n);
        sim_totals.failures++;
    }
    sim_schedule(s, rand_below(r, 4000 * SIM_MS),
                 (struct sim_event){.kind = SIM_DISK_FAULT});
}

void sim_heal(struct sim *s)
{
    uncut(s);
    for (unsigned i = 1; i <= s->opt.nodes; i++) {
        struct sim_node *n = &s->nodes[i];
        n->disk_hangs_until = 0;
        if (n->paused) {
            sim_schedule(s, 1,
                         (struct sim_event){.kind = SIM_RESUME,
                                            .node = n->id,
                                            .life = n->life});
        }
        if (!n->alive) {
            sim_schedule(s, 1,
                         (struct sim_event){.kind = SIM_START, .node = n->id});
        }
        for (unsigned b = 1; b <= s->opt.nodes; b++) {
            if (i != b) {
                sim_links_reset(s, i, b, 1000);
            }
        }
    }
}
