/* The queue of events, clocks, links, and a run from begin to end. */
#include "tests/sim/sim_world.h"

#include "base/hash.h"
#include "base/mem.h"
#include "tests/sim/ending.h"
#include "tests/sim/hardware/hardware.h"

#include <stdarg.h>
#include <stdio.h>

struct sim *sim_current;
struct sim_totals sim_totals;
uint64_t sim_digest;

enum {
    CLOCK_START_MS = 1000000,
    TURN_APPLY = 64,
    CALM_SECONDS = 180, /* a backlog behind a head of two drains slowly */
};

void sim_fail(const char *fmt, ...)
{
    struct sim *s = sim_current;
    if (s->failed) {
        return;
    }
    s->failed = true;
    va_list ap;
    va_start(ap, fmt);
    (void)vsnprintf(s->error, sizeof(s->error), fmt, ap);
    va_end(ap);
}

void sim_trace(struct sim *s, const char *fmt, ...)
{
    if (!s->opt.verbose) {
        return;
    }
    va_list ap;
    va_start(ap, fmt);
    printf("%10.6f ", (double)s->now / 1e6);
    (void)vprintf(fmt, ap);
    printf("\n");
    va_end(ap);
}

uint64_t sim_below(struct sim *s, uint64_t bound)
{
    return rand_below(&s->random, bound);
}

/* ---- the queue: a binary heap by (time, order of scheduling) */

static bool earlier(const struct sim_event *a, const struct sim_event *b)
{
    return a->at != b->at ? a->at < b->at : a->seq < b->seq;
}

void sim_schedule(struct sim *s, uint64_t delay_us, struct sim_event e)
{
    e.at = s->now + delay_us;
    e.seq = ++s->seq;
    s->heap = mem_grow(s->heap, &s->heap_cap, s->heap_n + 1, sizeof(*s->heap));
    size_t i = s->heap_n++;
    while (i > 0 && earlier(&e, &s->heap[(i - 1) / 2])) {
        s->heap[i] = s->heap[(i - 1) / 2];
        i = (i - 1) / 2;
    }
    s->heap[i] = e;
}

static struct sim_event pop(struct sim *s)
{
    struct sim_event top = s->heap[0];
    struct sim_event last = s->heap[--s->heap_n];
    size_t i = 0;
    for (size_t child = 1; child < s->heap_n; child = 2 * i + 1) {
        if (child + 1 < s->heap_n &&
            earlier(&s->heap[child + 1], &s->heap[child])) {
            child++;
        }
        if (earlier(&last, &s->heap[child])) {
            break;
        }
        s->heap[i] = s->heap[child];
        i = child;
    }
    s->heap[i] = last;
    return top;
}

static void event_close(struct sim_event *e)
{
    buf_close(&e->data);
    buf_close(&e->more);
}

/* ---- clocks */

static uint64_t boot_us(const struct sim_node *n, uint64_t at)
{
    int64_t drift = (int64_t)at / 1000000 * n->drift_ppm;
    return n->boot_base_ms * 1000 + at + (uint64_t)drift;
}

uint64_t sim_boot_ms(const struct sim_node *n)
{
    return boot_us(n, n->sim->now) / 1000;
}

uint64_t sim_wall_ms(const struct sim_node *n)
{
    return (uint64_t)((int64_t)sim_boot_ms(n) + n->wall_offset_ms);
}

/* ---- turns */

void sim_turn_begin(struct sim_node *n)
{
    sim_run_as(n, 0);
    sim_post_late(n);
    core_turn(n->core, sim_boot_ms(n), sim_wall_ms(n));
    sim_cluster_begin(n);
}

static void publish(struct sim_node *n, uint64_t index)
{
    if (index > n->published) {
        n->published = index;
        core_published(n->core, index);
    }
}

/* The workers' route tables follow, unless the node has workers of its own. */
static void publish_applied(struct sim_node *n)
{
    struct sim *s = n->sim;
    uint64_t applied = core_applied(n->core);
    if (n->cluster == NULL && applied > n->published) {
        if (sim_below(s, 10) > 0) {
            publish(n, applied);
            (void)core_apply(n->core, TURN_APPLY);
        } else {
            sim_schedule(s, sim_below(s, 10 * SIM_MS),
                         (struct sim_event){.kind = SIM_PUBLISH,
                                            .node = n->id,
                                            .life = n->life,
                                            .a = applied});
        }
    }
}

/* Stands for the round pacer, and is less careful: it holds entries back without
 * a timer, and stays thrifty when a commit is late. The core's own deadline must
 * then keep things moving. */
void sim_replicate(struct sim_node *n)
{
    uint64_t ms = sim_boot_ms(n);
    if (ms % 8 != 0) {
        core_replicate(n->core, ms % 1000 < 700);
    }
}

void sim_turn_end(struct sim_node *n)
{
    if (n->hardware != NULL) {
        hardware_turn_end(n);
        return;
    }
    for (int i = 0; i < 1000 && core_apply(n->core, TURN_APPLY); i++) {
    }
    sim_replicate(n);
    publish_applied(n);
    n->lease_until = core_lease_until(n->core);
    sim_check_lease(n);
    sim_cluster_end(n);
    sim_arm_timer(n);
}

void sim_arm_timer(struct sim_node *n)
{
    struct sim *s = n->sim;
    uint64_t due = core_next_timeout(n->core);
    uint64_t now = sim_boot_ms(n);
    uint64_t wait = due > now ? due - now : 0;
    uint64_t at = s->now + wait * SIM_MS + 1;
    if (n->timer_at <= s->now || at < n->timer_at) {
        n->timer_at = at;
        sim_schedule(s, at - s->now,
                     (struct sim_event){
                         .kind = SIM_TIMER, .node = n->id, .life = n->life});
    }
}

/* ---- links */

static void link_down(struct sim *s, uint64_t node, uint64_t peer,
                      uint64_t delay)
{
    struct sim_link *l = &s->links[node][peer];
    l->up = false;
    l->life++;
    sim_schedule(
        s, delay,
        (struct sim_event){
            .kind = SIM_LINK, .node = node, .peer = peer, .life = l->life});
}

void sim_links_reset(struct sim *s, uint64_t a, uint64_t b, uint64_t delay_us)
{
    sim_sockets_reset(s, a, b);
    if (s->links[a][b].up) {
        sim_totals.resets++;
        link_down(s, a, b, delay_us);
        link_down(s, b, a, delay_us);
    }
    sim_schedule(s, delay_us + 1000 + sim_below(s, 100 * SIM_MS),
                 (struct sim_event){.kind = SIM_CONNECT, .node = a, .peer = b});
}

static void connect_try(struct sim *s, uint64_t a, uint64_t b)
{
    struct sim_link *there = &s->links[a][b];
    struct sim_link *back = &s->links[b][a];
    if (there->up) {
        return;
    }
    bool can =
        s->nodes[a].alive && s->nodes[b].alive && !there->cut && !back->cut;
    if (!can) {
        /* A node that starts connects by itself. */
        if (s->nodes[a].alive && s->nodes[b].alive) {
            sim_schedule(
                s, 100 * SIM_MS,
                (struct sim_event){.kind = SIM_CONNECT, .node = a, .peer = b});
        }
        return;
    }
    struct sim_link *both[] = {there, back};
    uint64_t ends[] = {a, b};
    for (int i = 0; i < 2; i++) {
        both[i]->up = true;
        both[i]->life++;
        both[i]->last_at = s->now;
        both[i]->greeted_at = s->now;
        sim_schedule(s, 1,
                     (struct sim_event){.kind = SIM_LINK,
                                        .node = ends[i],
                                        .peer = ends[1 - i],
                                        .life = both[i]->life,
                                        .a = 1});
    }
}

static void link_event(struct sim_node *n, const struct sim_event *e)
{
    if (n->sim->links[n->id][e->peer].life != e->life) {
        return;
    }
    core_link(n->core, e->peer, false);
    if (e->a != 0) {
        core_link(n->core, e->peer, true);
    }
}

/* ---- snapshot streams */

static void stream_end(struct sim_node *n, uint64_t peer, uint64_t delay)
{
    struct sim *s = n->sim;
    sim_schedule(s, delay + 1000,
                 (struct sim_event){.kind = SIM_STREAM_ENDED,
                                    .node = n->id,
                                    .peer = peer,
                                    .life = n->life,
                                    .a = s->links[n->id][peer].life});
}

/* Whether it arrived. */
static bool stream_whole(const struct sim_node *n, const struct sim_event *e)
{
    const struct sim_link *l = &n->sim->links[n->id][e->peer];
    return l->up && l->life == e->a;
}

/* Sends a checkpoint that is new enough, or makes one first. */
static void stream_event(struct sim_node *n, struct sim_event *e)
{
    struct sim *s = n->sim;
    struct sim_link *l = &s->links[n->id][e->peer];
    uint64_t paused = core_stores(n->core)->snapshot_paused;
    if (!l->up || (paused & CLUSTER_NODE_BIT(e->peer)) != 0) {
        stream_end(n, e->peer, 0);
        return;
    }
    if (core_position_index(buf_bytes(&n->disk.position)) < e->a) {
        sim_node_checkpoint(n);
        sim_schedule(s, 50 * SIM_MS, *e);
        return;
    }
    uint64_t delay = n->hardware != NULL ? hardware_stream_snapshot(n, e->peer)
                                         : (1 + sim_below(s, 300)) * SIM_MS;
    struct sim_node *account = hardware_memory_account(NULL);
    struct sim_event sent = {.kind = SIM_STREAM_ARRIVED,
                             .node = e->peer,
                             .peer = n->id,
                             .life = l->life};
    buf_add(&sent.data, n->disk.position.data, n->disk.position.len);
    buf_add(&sent.more, n->disk.state.data, n->disk.state.len);
    (void)hardware_memory_account(account);
    sim_schedule(s, delay, sent);
    stream_end(n, e->peer, delay);
}

static void arrived_event(struct sim_node *n, struct sim_event *e)
{
    struct sim *s = n->sim;
    if (n->installing || !core_install(n->core, buf_bytes(&e->data))) {
        return;
    }
    n->installing = true;
    n->outsider = s->nodes[e->peer].outsider;
    if (n->events->install != NULL) {
        n->events->install(n->events_ctx, "", buf_bytes(&e->data));
    }
    /* A checkpoint on its way to the disk is void: the state is replaced. */
    n->cutting = false;
    buf_clear(&n->cut_position);
    buf_clear(&n->staged_position);
    buf_clear(&n->staged_state);
    struct sim_node *account = hardware_memory_account(NULL);
    buf_add(&n->staged_position, e->data.data, e->data.len);
    buf_add(&n->staged_state, e->more.data, e->more.len);
    (void)hardware_memory_account(account);
    sim_schedule(s, (1 + sim_below(s, 200)) * SIM_MS,
                 (struct sim_event){
                     .kind = SIM_INSTALLED, .node = n->id, .life = n->life});
}

/* ---- events */

static void step_event(struct sim_node *n)
{
    struct sim *s = n->sim;
    s->opt.machine->step(n->machine, &s->random, s->calm);
    if (!s->calm || s->opt.machine->rests != NULL) {
        sim_schedule(s, (1 + sim_below(s, 60)) * SIM_MS,
                     (struct sim_event){
                         .kind = SIM_STEP, .node = n->id, .life = n->life});
    }
}

static void cut_event(struct sim_node *n)
{
    struct sim *s = n->sim;
    sim_node_checkpoint(n);
    sim_schedule(
        s, (200 + sim_below(s, 2000)) * SIM_MS,
        (struct sim_event){.kind = SIM_CUT, .node = n->id, .life = n->life});
}

void sim_node_event(struct sim_node *n, struct sim_event *e)
{
    switch (e->kind) {
    case SIM_FRAME:
        core_receive(n->core, e->peer, buf_bytes(&e->data));
        break;
    case SIM_LINK:
        link_event(n, e);
        break;
    case SIM_TIMER:
        core_timeout(n->core);
        break;
    case SIM_DISK:
        sim_disk_done(n);
        break;
    case SIM_LOG_READ:
        sim_log_read_done(n, e);
        break;
    case SIM_CHECKPOINT:
        if (n->cutting) {
            sim_checkpoint_done(n);
        }
        break;
    case SIM_PUBLISH:
        publish(n, e->a);
        break;
    case SIM_STREAM:
        stream_event(n, e);
        break;
    case SIM_STREAM_ARRIVED:
        arrived_event(n, e);
        break;
    case SIM_STREAM_ENDED:
        core_snapshot_sent(n->core, e->peer, stream_whole(n, e));
        break;
    case SIM_INSTALLED:
        sim_node_install(n);
        break;
    case SIM_STEP:
        step_event(n);
        break;
    case SIM_CUT:
        cut_event(n);
        break;
    case SIM_DIAL:
        sim_socket_dialled(n, e);
        break;
    case SIM_WAKE: /* the turn is what it wants */
    case SIM_BYTES:
    case SIM_CONNECT:
    case SIM_RESUME:
    case SIM_START:
    case SIM_FAULT:
    case SIM_DISK_FAULT:
    case SIM_HARDWARE:
        break;
    }
}

bool sim_event_is_current(const struct sim_node *n, const struct sim_event *e)
{
    if (!n->alive) {
        return false;
    }
    if (e->kind == SIM_LINK || e->kind == SIM_DIAL) {
        return true;
    }
    if (e->kind == SIM_FRAME || e->kind == SIM_STREAM_ARRIVED) {
        const struct sim_link *l = &n->sim->links[e->peer][n->id];
        return l->up && l->life == e->life;
    }
    return n->life == e->life;
}

/* False when it was woken before. */
static bool wake_event(struct sim_node *n, const struct sim_event *e)
{
    struct sim_thread *t = &n->threads[e->a];
    if (t->wake_at != e->at) {
        return false;
    }
    t->wake_at = 0;
    return true;
}

static void node_turn(struct sim_node *n, struct sim_event *e)
{
    if (!sim_event_is_current(n, e) ||
        (e->kind == SIM_WAKE && !wake_event(n, e))) {
        return;
    }
    sim_totals.events++;
    if (e->kind == SIM_WAKE && e->a != 0) {
        sim_run_as(n, (unsigned)e->a);
        n->sim->opt.machine->run(n->machine, (unsigned)e->a);
        sim_rest();
        return;
    }
    if (n->hardware != NULL) {
        hardware_handle(n, e);
        return;
    }
    sim_turn_begin(n);
    sim_node_event(n, e);
    sim_turn_end(n);
}

static void resume(struct sim_node *n)
{
    n->paused = false;
    n->timer_at = 0;
    for (size_t i = 0; i < n->inbox_n && !n->sim->failed; i++) {
        node_turn(n, &n->inbox[i]);
        event_close(&n->inbox[i]);
        if (!n->alive) {
            return; /* the inbox is gone */
        }
    }
    n->inbox_n = 0;
    if (n->hardware != NULL) {
        sim_wake(n, 0);
        return;
    }
    sim_turn_begin(n);
    core_timeout(n->core);
    sim_turn_end(n);
}

/* What the world does, not a node; false: it is for a node. */
static bool world_event(struct sim *s, const struct sim_event *e)
{
    struct sim_node *n = &s->nodes[e->node];
    if (e->kind == SIM_FAULT) {
        sim_fault(s);
    } else if (e->kind == SIM_DISK_FAULT) {
        sim_disk_fault(s);
    } else if (e->kind == SIM_CONNECT) {
        connect_try(s, e->node, e->peer);
    } else if (e->kind == SIM_BYTES) {
        sim_socket_arrived(s, e);
    } else if (e->kind == SIM_START) {
        if (!n->alive) {
            sim_node_start(n);
        }
    } else if (e->kind == SIM_RESUME) {
        if (n->paused && n->life == e->life) {
            resume(n);
        }
    } else {
        return false;
    }
    return true;
}

/* The cluster thread is stopped: this comes up when it runs again, unless
 * another node makes it run before. */
static void wait_for_thread(struct sim_node *n, struct sim_event *e)
{
    if (e->kind == SIM_WAKE && n->threads[0].wake_at == e->at) {
        n->threads[0].wake_at = n->stopped_until;
    }
    sim_schedule(n->sim, n->stopped_until - n->sim->now, *e);
}

static void handle(struct sim *s, struct sim_event *e)
{
    struct sim_node *n = &s->nodes[e->node];
    if (world_event(s, e)) {
        return;
    }
    if (n->paused && sim_event_is_current(n, e)) {
        n->inbox = mem_grow(n->inbox, &n->inbox_cap, n->inbox_n + 1,
                            sizeof(*n->inbox));
        n->inbox[n->inbox_n++] = *e;
        return;
    }
    bool own = (e->kind == SIM_WAKE && e->a == 0) || e->kind == SIM_STEP;
    if (own && s->now < n->stopped_until && sim_event_is_current(n, e)) {
        wait_for_thread(n, e);
        return;
    }
    node_turn(n, e);
    event_close(e);
}

void sim_advance(struct sim *s, uint64_t until)
{
    while (!s->failed && s->heap_n > 0 && s->heap[0].at <= until) {
        struct sim_event e = pop(s);
        s->now = e.at;
        sim_digest = hash_u64(sim_digest ^ e.at << 16 ^ e.data.len << 8 ^
                              (uint64_t)e.kind);
        handle(s, &e);
    }
    s->now = until > s->now ? until : s->now;
}

struct sim_node *sim_leader(struct sim *s)
{
    struct sim_node *best = NULL;
    uint64_t term = 0;
    for (unsigned i = 1; i <= s->opt.nodes; i++) {
        struct sim_node *n = &s->nodes[i];
        struct cluster_status st;
        if (!n->alive || core_role(n->core) != CLUSTER_LEADER) {
            continue;
        }
        core_status(n->core, &st);
        if (st.term > term) {
            term = st.term;
            best = n;
        }
    }
    return best;
}

/* ---- a run */

static void weather(struct sim *s)
{
    s->reorder = sim_below(s, 4) == 0;
    s->lossy = sim_below(s, 4) == 0;
    s->delay_max = sim_below(s, 3) == 0 ? 20 * SIM_MS : 2 * SIM_MS;
    s->disk_max = sim_below(s, 3) == 0 ? 30 * SIM_MS : 2 * SIM_MS;
    s->cache_bytes = (uint64_t)8192 << sim_below(s, 6);
    s->cut_max = sim_below(s, 2) == 0 ? 100 * SIM_MS : 2 * SIM_MS;
    s->faults = (unsigned)rand_u64(&s->random) | 1u;
    s->storm = sim_below(s, 4) == 0;
    if (s->storm) {
        s->disk_max = (20 + sim_below(s, 300)) * SIM_MS;
    }
}

void sim_begin(struct sim *s)
{
    weather(s);
    s->bootstrap_n = s->opt.nodes;
    if (s->opt.nodes == 5 && sim_below(s, 2) == 0) {
        s->bootstrap_n = 3;
    }
    if (sim_below(s, 20) == 0) {
        s->bootstrap_n = 1;
    }
    s->grows = s->opt.seed / 3 % 2 == 0;
    if (s->grows && s->opt.seed / 6 % 3 == 0) {
        s->bootstrap_n = 1;
    }
    if (s->opt.nodes == 7) {
        s->grows = true;
        s->replicas = 0xf0;
    }
    for (size_t i = 0; i < s->opt.nodes; i++) {
        s->bootstrap[i].id = i + 1;
        (void)snprintf(s->bootstrap[i].address, sizeof(s->bootstrap[i].address),
                       "node%zu:1", i + 1);
    }
    for (unsigned i = 1; i <= s->opt.nodes; i++) {
        struct sim_node *n = &s->nodes[i];
        n->sim = s;
        n->id = i;
        for (unsigned t = 0; t < SIM_THREADS; t++) {
            list_init(&n->threads[t].events);
        }
        n->boot_base_ms = CLOCK_START_MS * (1 + sim_below(s, 50));
        n->drift_ppm = (int64_t)sim_below(s, 4001) - 2000;
        n->wall_offset_ms = 1700000000000 - (int64_t)n->boot_base_ms +
                            (int64_t)sim_below(s, 2000);
        uint64_t latest_ms = s->grows && sim_below(s, 3) == 0 ? 5000 : 300;
        sim_schedule(s, sim_below(s, latest_ms * SIM_MS),
                     (struct sim_event){.kind = SIM_START, .node = i});
    }
    sim_schedule(s, 1000 * SIM_MS, (struct sim_event){.kind = SIM_FAULT});
}

static bool calm_down(struct sim *s, const char *what)
{
    for (int i = 0; i < CALM_SECONDS * 10 && !s->failed; i++) {
        if (sim_check_converged(s)) {
            return true;
        }
        sim_advance(s, s->now + 100 * SIM_MS);
    }
    if (!s->failed) {
        sim_fail("no rest: %s", what);
    }
    return false;
}

/* Faults are over: all must agree, and a new command must commit. */
static void end(struct sim *s)
{
    s->calm = true;
    sim_heal(s);
    if (!calm_down(s, "the nodes do not agree after the faults")) {
        return;
    }
    uint64_t acked = s->acked;
    struct sim_node *leader = sim_leader(s);
    struct cluster_status l;
    core_status(leader->core, &l);
    for (size_t i = 0; i < l.member_count; i++) {
        struct sim_node *n = &s->nodes[l.members[i].id];
        sim_turn_begin(n);
        s->opt.machine->step(n->machine, &s->random, true);
        sim_turn_end(n);
    }
    sim_advance(s, s->now + 1000 * SIM_MS);
    if (!calm_down(s, "new commands do not commit")) {
        return;
    }
    if (s->acked <= acked) {
        sim_fail("no new command was acknowledged");
    }
    /* A removal that was pending may have completed since. */
    core_status(sim_leader(s)->core, &l);
    for (size_t i = 0; i < l.member_count && !s->failed; i++) {
        s->opt.machine->verdict(s->nodes[l.members[i].id].machine);
    }
}

static void report(struct sim *s)
{
    for (unsigned i = 1; i <= s->opt.nodes; i++) {
        struct sim_node *n = &s->nodes[i];
        struct cluster_status st = {0};
        if (n->alive) {
            core_status(n->core, &st);
        }
        printf("  node %u alive %d paused %d role %d leader %llu term %llu "
               "last %llu commit %llu applied %llu ckpt %llu inc %llu "
               "lease %d pending %llu live %llx members %zu install %d\n",
               i, n->alive, n->paused, (int)st.role,
               (unsigned long long)st.leader, (unsigned long long)st.term,
               (unsigned long long)st.last_index,
               (unsigned long long)st.commit_index,
               (unsigned long long)st.applied_index,
               (unsigned long long)st.checkpoint_index,
               (unsigned long long)st.incarnation, st.lease,
               (unsigned long long)st.proposals_pending,
               (unsigned long long)(n->alive ? core_live(n->core) : 0),
               st.member_count, n->installing);
    }
}

static void drive(struct sim *s)
{
    sim_begin(s);
    if (s->opt.disks) {
        rand_seed(&s->disk_random, ~s->opt.seed);
        sim_schedule(s, 1500 * SIM_MS,
                     (struct sim_event){.kind = SIM_DISK_FAULT});
    }
    uint64_t until_us = (uint64_t)s->opt.seconds * 1000 * SIM_MS;
    if (s->opt.flaps) {
        sim_flap_links(s, until_us);
    } else {
        sim_advance(s, until_us);
    }
    if (!s->failed) {
        end(s);
    }
}

bool sim_run(const struct sim_options *opt, char *error)
{
    struct sim *s = mem_zalloc(1, sizeof(*s));
    sim_current = s;
    sim_digest = 0;
    s->opt = *opt;
    rand_seed(&s->random, opt->seed);
    if (opt->machine->drive != NULL) {
        opt->machine->drive(s);
    } else {
        drive(s);
    }
    /* A machine without events of its own runs the broker's replica. */
    struct ending *ending =
        opt->machine->events == NULL && !s->failed ? ending_run(s) : NULL;
    if (opt->verbose) {
        printf("seed %llu at %.3f s, top %llu%s%s\n",
               (unsigned long long)opt->seed, (double)s->now / 1e6,
               (unsigned long long)s->top, s->failed ? ": " : "", s->error);
        report(s);
    }
    bool ok = !s->failed;
    (void)snprintf(error, 256, "%s", s->error);
    for (unsigned i = 1; i <= s->opt.nodes; i++) {
        sim_node_close(&s->nodes[i]);
    }
    sim_sockets_close(s);
    opt->machine->forget(s->shared);
    ending_destroy(ending);
    while (s->heap_n > 0) {
        struct sim_event e = pop(s);
        event_close(&e);
    }
    mem_free(s->heap);
    sim_check_close(s);
    sim_current = NULL;
    mem_free(s);
    return ok;
}
