/* One node: its process, its disk, and what the core says to both. */
#include "tests/sim/sim_world.h"

#include "base/hash.h"
#include "base/mem.h"
#include "broker/mqtt/levels.h"
#include "broker/state/model/events.h"
#include "cluster/common/levels.h"
#include "cluster/core/internal.h"
#include "tests/sim/hardware/hardware.h"

#include <assert.h>
#include <stdio.h>

static const struct sim_machine *machine_of(const struct sim_node *n)
{
    return n->sim->opt.machine;
}

/* ---- the disk */

static void record_free(struct sim_record *r)
{
    buf_close(&r->payload);
}

static void disk_cut_end(struct sim_disk *d, uint64_t from)
{
    while (d->n > 0 && d->first + d->n > from) {
        d->bytes -= d->records[d->n - 1].payload.len;
        record_free(&d->records[--d->n]);
    }
    d->first = from < d->first ? from : d->first;
}

static void disk_cut_front(struct sim_disk *d, uint64_t to)
{
    size_t cut = 0;
    while (cut < d->n && d->first + cut <= to) {
        d->bytes -= d->records[cut].payload.len;
        record_free(&d->records[cut++]);
    }
    d->n -= cut;
    if (d->n > 0) {
        memmove(d->records, d->records + cut, d->n * sizeof(*d->records));
    }
    d->first += cut;
}

static void disk_apply(struct sim_disk *d, struct sim_write *w)
{
    if (w->incarnation != 0) {
        d->incarnation = w->incarnation;
        return;
    }
    if (w->w.vote_set) {
        d->term = w->w.term;
        d->voted_for = w->w.voted_for;
    }
    /* As the real one an empty log keeps its place. */
    d->first = d->first == 0 ? 1 : d->first;
    if (w->w.wipe) {
        disk_cut_end(d, 0);
        d->first = w->w.wipe_next;
    }
    if (w->w.truncate_from != 0) {
        disk_cut_end(d, w->w.truncate_from);
        sim_totals.truncations++;
    }
    for (size_t i = 0; i < w->w.n; i++) {
        uint64_t index = w->w.records[i].index;
        if (index != d->first + d->n) {
            sim_fail("a record at %llu was written behind %llu",
                     (unsigned long long)index,
                     (unsigned long long)(d->first + d->n - 1));
            return;
        }
        d->records =
            mem_grow(d->records, &d->cap, d->n + 1, sizeof(*d->records));
        d->records[d->n++] = w->records[i];
        d->bytes += w->records[i].payload.len;
        w->records[i] = (struct sim_record){0};
    }
    if (w->w.trim_to != 0) {
        disk_cut_front(d, w->w.trim_to);
    }
}

static void write_free(struct sim_write *w)
{
    for (size_t i = 0; i < w->w.n; i++) {
        record_free(&w->records[i]);
    }
    mem_free(w->records);
    mem_free((void *)(uintptr_t)w->w.records);
}

static void disk_begin(struct sim_node *n)
{
    if (n->disk_busy || n->writes_n == 0) {
        return;
    }
    n->disk_busy = true;
    n->in_flight = n->writes_n;
    if (n->hardware != NULL) {
        hardware_log_write(n);
        return;
    }
    uint64_t delay = 50 + sim_below(n->sim, n->sim->disk_max);
    if (sim_below(n->sim, 200) == 0) {
        uint64_t stall_us = sim_below(n->sim, 400 * SIM_MS);
        n->sim->log_stalls_us += stall_us;
        delay += stall_us;
    }
    /* A vote goes to LMDB, which syncs twice. */
    bool has_vote = false;
    for (size_t i = 0; i < n->writes_n; i++) {
        has_vote = has_vote || n->writes[i].w.vote_set;
    }
    delay += has_vote ? 2 * n->sync_us : n->sync_us;
    if (n->disk_hangs_until > n->sim->now) {
        delay += n->disk_hangs_until - n->sim->now;
    }
    sim_schedule(
        n->sim, delay,
        (struct sim_event){.kind = SIM_DISK, .node = n->id, .life = n->life});
}

static struct sim_write *write_add(struct sim_node *n)
{
    n->writes = mem_grow(n->writes, &n->writes_cap, n->writes_n + 1,
                         sizeof(*n->writes));
    struct sim_write *w = &n->writes[n->writes_n++];
    *w = (struct sim_write){0};
    return w;
}

/* Takes the first `done` writes off the queue; those <= durable took place. */
static void disk_finish(struct sim_node *n, size_t done, size_t durable)
{
    for (size_t i = 0; i < done; i++) {
        if (i < durable) {
            disk_apply(&n->disk, &n->writes[i]);
        }
        write_free(&n->writes[i]);
    }
    n->writes_n -= done;
    if (n->writes_n > 0) {
        memmove(n->writes, n->writes + done, n->writes_n * sizeof(*n->writes));
    }
}

void sim_disk_done(struct sim_node *n)
{
    uint64_t op = 0;
    uint64_t incarnation = 0;
    for (size_t i = 0; i < n->in_flight; i++) {
        op = n->writes[i].incarnation != 0 ? op : n->writes[i].w.op;
        if (n->writes[i].incarnation != 0) {
            incarnation = n->writes[i].incarnation;
        }
    }
    n->disk_busy = false;
    struct sim_node *account = hardware_memory_account(NULL);
    disk_finish(n, n->in_flight, n->in_flight);
    (void)hardware_memory_account(account);
    if (op != 0) {
        core_written(n->core, op);
    }
    if (incarnation != 0) {
        core_incarnation_stored(n->core, incarnation);
    }
    disk_begin(n);
}

static void world_write(void *ctx, const struct core_write *w)
{
    struct sim_node *n = ctx;
    struct sim_node *account = hardware_memory_account(NULL);
    struct sim_write *copy = write_add(n);
    copy->w = *w;
    copy->records = mem_zalloc(w->n, sizeof(*copy->records));
    copy->w.records = mem_dup(w->records, w->n * sizeof(*w->records));
    for (size_t i = 0; i < w->n; i++) {
        copy->records[i].term = w->records[i].term;
        copy->records[i].type = w->records[i].type;
        buf_add(&copy->records[i].payload, w->records[i].payload.p,
                w->records[i].payload.len);
    }
    (void)hardware_memory_account(account);
    disk_begin(n);
}

static void world_store(void *ctx, uint64_t incarnation)
{
    struct sim_node *n = ctx;
    write_add(n)->incarnation = incarnation;
    disk_begin(n);
}

static void world_store_fault(void *ctx, enum cluster_data_fault fault)
{
    ((struct sim_node *)ctx)->disk.fault = fault;
}

/* Reads at once and answers later, now and then after seconds. */
static void world_read_log(void *ctx, uint64_t peer, uint64_t from, uint64_t to,
                           size_t bytes_max)
{
    struct sim_node *n = ctx;
    const struct sim_disk *d = &n->disk;
    struct sim_event e = {.kind = SIM_LOG_READ,
                          .node = n->id,
                          .peer = peer,
                          .life = n->life,
                          .a = from};
    if (to >= d->first + d->n) {
        sim_fail("entry %llu is read before it is durable",
                 (unsigned long long)to);
        return;
    }
    struct sim_node *account = hardware_memory_account(NULL);
    for (uint64_t i = from; i >= d->first && i <= to && e.data.len < bytes_max;
         i++) {
        const struct sim_record *r = &d->records[i - d->first];
        buf_add_u64(&e.data, r->term);
        buf_add_u8(&e.data, r->type);
        buf_add_blob(&e.data, buf_bytes(&r->payload));
    }
    (void)hardware_memory_account(account);
    bool slow = !n->sim->calm && sim_below(n->sim, 100) == 0;
    sim_schedule(n->sim, 50 + sim_below(n->sim, slow ? 2000 * SIM_MS : SIM_MS),
                 e);
}

void sim_log_read_done(struct sim_node *n, const struct sim_event *e)
{
    struct reader in = reader_of(buf_bytes(&e->data));
    struct core_record *records = NULL;
    size_t count = 0;
    size_t cap = 0;
    for (; reader_left(&in) > 0; count++) {
        records = mem_grow(records, &cap, count + 1, sizeof(*records));
        records[count].index = e->a + count;
        records[count].term = reader_u64(&in);
        records[count].type = reader_u8(&in);
        records[count].payload = reader_blob(&in);
    }
    sim_totals.replayed += count;
    core_log_read(n->core, e->peer, records, count);
    mem_free(records);
}

/* ---- the network */

static void world_send(void *ctx, uint64_t to, struct bytes frame)
{
    struct sim_node *n = ctx;
    struct sim *s = n->sim;
    struct sim_link *l = &s->links[n->id][to];
    bool greets = frame.p[CORE_HEAD_BYTES - 1] == CORE_FRAME_MEET;
    if (greets) {
        sim_check_greeting(n, frame);
    }
    bool lost = s->lossy && !s->calm && sim_below(s, 100) == 0;
    if (!l->up || l->cut || lost) {
        return;
    }
    uint64_t at = s->now + 50 + sim_below(s, s->delay_max);
    at += n->distance_us + s->nodes[to].distance_us;
    if (sim_below(s, 500) == 0) {
        at += sim_below(s, 80 * SIM_MS);
    }
    if (!s->reorder || s->calm) {
        at = at > l->last_at ? at : l->last_at + 1;
        l->last_at = at;
    } else if (greets) {
        /* The core relies on a real link's order for these: a peer's last
         * greeting decides whether Raft messages pass. */
        at = at > l->greeted_at ? at : l->greeted_at + 1;
        l->greeted_at = at;
    }
    struct sim_event e = {
        .kind = SIM_FRAME, .node = to, .peer = n->id, .life = l->life};
    buf_add(&e.data, frame.p, frame.len);
    sim_schedule(s, at - s->now, e);
}

/* In every fourth run links are full now and then. */
static uint64_t world_waiting(void *ctx, uint64_t node)
{
    const struct sim *s = ((const struct sim_node *)ctx)->sim;
    bool full = s->opt.seed % 4 == 2 && hash_u64(s->now ^ node) % 64 == 0;
    return full ? UINT64_MAX : 0;
}

static void world_stream(void *ctx, uint64_t to, uint64_t at_least)
{
    struct sim_node *n = ctx;
    sim_schedule(n->sim, 1 * SIM_MS,
                 (struct sim_event){.kind = SIM_STREAM,
                                    .node = n->id,
                                    .peer = to,
                                    .life = n->life,
                                    .a = at_least});
}

/* ---- events of the core */

static void on_apply(void *ctx, const struct cluster_entry *e)
{
    struct sim_node *n = ctx;
    if (n->outsider) {
        n->events->apply(n->events_ctx, e);
        return;
    }
    sim_check_applied(n, e);
    if (machine_of(n)->witness != NULL) {
        machine_of(n)->witness(n->machine, e);
    }
    n->events->apply(n->events_ctx, e);
    if (machine_of(n)->applied != NULL) {
        machine_of(n)->applied(n->machine, e);
    }
    sim_check_state(n, e->index);
}

static void witness_node(struct sim_node *n, const struct cluster_entry *at,
                         uint64_t node, uint64_t incarnation, bool up)
{
    if (machine_of(n)->witness_node != NULL) {
        machine_of(n)->witness_node(n->machine, at, node, incarnation, up);
    }
}

static void on_node_up(void *ctx, const struct cluster_entry *at, uint64_t node,
                       uint64_t incarnation)
{
    struct sim_node *n = ctx;
    witness_node(n, at, node, incarnation, true);
    n->events->node_up(n->events_ctx, at, node, incarnation);
}

static void on_node_down(void *ctx, const struct cluster_entry *at,
                         uint64_t node, uint64_t incarnation)
{
    struct sim_node *n = ctx;
    if (!n->outsider) {
        sim_check_closed(n->sim, node, incarnation);
    }
    witness_node(n, at, node, incarnation, false);
    n->events->node_down(n->events_ctx, at, node, incarnation);
}

static void on_level(void *ctx, const struct cluster_entry *at, uint32_t level)
{
    struct sim_node *n = ctx;
    if (machine_of(n)->witness_level != NULL) {
        machine_of(n)->witness_level(n->machine, at);
    }
    n->events->level(n->events_ctx, at, level);
}

static void on_open(void *ctx, uint64_t incarnation)
{
    struct sim_node *n = ctx;
    n->incarnation = incarnation;
    n->up_index = core_applied(n->core) + 1; /* it is being applied */
    n->lease_until = 0;
    n->events->incarnation_open(n->events_ctx, incarnation);
}

static void on_closed(void *ctx, uint64_t incarnation)
{
    struct sim_node *n = ctx;
    n->incarnation = 0;
    n->lease_until = 0;
    n->events->incarnation_closed(n->events_ctx, incarnation);
}

static void on_lost(void *ctx, uint64_t cookie)
{
    struct sim_node *n = ctx;
    sim_totals.lost++;
    n->events->proposal_lost(n->events_ctx, cookie);
}

static void on_role(void *ctx, enum cluster_role role, uint64_t leader,
                    uint64_t term)
{
    struct sim_node *n = ctx;
    sim_trace(n->sim, "node %d role %d leader %d term %d", (int)n->id,
              (int)role, (int)leader, (int)term);
    if (!n->outsider) {
        sim_check_role(n, role, term);
        sim_check_origin(n);
    }
    n->events->role(n->events_ctx, role, leader, term);
}

static void on_barrier(void *ctx, uint64_t cookie, bool ok)
{
    struct sim_node *n = ctx;
    n->events->barrier_done(n->events_ctx,
                            sim_check_barrier_done(n, cookie, ok), ok);
}

static void on_checkpoint_wanted(void *ctx)
{
    struct sim_node *n = ctx;
    sim_schedule(
        n->sim, 1,
        (struct sim_event){.kind = SIM_CUT, .node = n->id, .life = n->life});
}

static void on_removed(void *ctx)
{
    struct sim_node *n = ctx;
    if (n->events->removed != NULL) {
        n->events->removed(n->events_ctx);
    }
}

static bool can_apply(void *ctx, bool omitted)
{
    const struct sim_node *n = ctx;
    return n->events->can_apply == NULL ||
           n->events->can_apply(n->events_ctx, omitted);
}

static struct cluster_calendar calendar(void *ctx, uint64_t now_ms)
{
    const struct sim_node *n = ctx;
    return n->events->calendar != NULL
               ? n->events->calendar(n->events_ctx, now_ms)
               : (struct cluster_calendar){0};
}

const struct cluster_events sim_events = {
    .calendar = calendar,
    .can_apply = can_apply,
    .apply = on_apply,
    .node_up = on_node_up,
    .node_down = on_node_down,
    .level = on_level,
    .incarnation_open = on_open,
    .incarnation_closed = on_closed,
    .proposal_lost = on_lost,
    .role = on_role,
    .barrier_done = on_barrier,
    .checkpoint_wanted = on_checkpoint_wanted,
    .removed = on_removed,
};

/* ---- life and death */

struct core_record *sim_disk_records(const struct sim_disk *d)
{
    struct core_record *view = mem_zalloc(d->n, sizeof(*view));
    for (size_t i = 0; i < d->n; i++) {
        view[i] =
            (struct core_record){.index = d->first + i,
                                 .term = d->records[i].term,
                                 .type = d->records[i].type,
                                 .payload = buf_bytes(&d->records[i].payload)};
    }
    return view;
}

static struct core_options core_options_of(struct sim_node *n)
{
    struct sim *s = n->sim;
    bool first = false;
    for (size_t i = 0; i < s->bootstrap_n; i++) {
        first = first || (s->bootstrap[i].id == n->id && !n->wiped);
    }
    size_t listed = first ? s->bootstrap_n : s->grows ? s->opt.nodes : 0;
    /* In half of the core's own runs, each start has another lease. */
    bool varies = machine_of(n) == &sim_append && s->opt.seed / 20 % 2 == 1;
    unsigned lease_ms = varies ? 1100 + (unsigned)sim_below(s, 4000) : 1500;
    return (struct core_options){
        .id = n->id,
        .seed = rand_u64(&s->random),
        .name_hash = 7,
        .election_ms = 500,
        .heartbeat_ms = 50,
        .lease_ms = lease_ms,
        .lease_ask_ms = 200,
        .proposal_bytes_max = 1 << 16,
        .proposal_count_max = 1000,
        .entry_bytes_max = machine_of(n)->entry_bytes_max,
        .cache_bytes_max = s->cache_bytes,
        .level = n->level_max != 0 ? n->level_max : MACHINE_LEVEL_MAX,
        .serving_level = SERVING_LEVEL,
        .bootstrap = s->bootstrap,
        .bootstrap_n = listed,
        .replica = (s->replicas >> n->id & 1) != 0,
        .rounds = true,
        .events = &sim_events,
        .events_ctx = n,
        .world = {.write = world_write,
                  .send = world_send,
                  .waiting = world_waiting,
                  .stream_snapshot = world_stream,
                  .read_log = world_read_log,
                  .store_incarnation = world_store,
                  .store_fault = world_store_fault,
                  .ctx = n}};
}

static void machine_start(struct sim_node *n, struct bytes saved)
{
    const struct sim_machine *m = machine_of(n);
    sim_run_as(n, 0);
    n->machine = saved.len > 0 ? m->load(n, saved) : m->create(n);
    if (m->events != NULL) {
        n->events = m->events;
        n->events_ctx = n->machine;
    }
}

void sim_node_start(struct sim_node *n)
{
    assert(!n->alive);
    struct sim_disk *d = &n->disk;
    struct core_options opt = core_options_of(n);
    if (n->hardware != NULL) {
        hardware_core_options(n, &opt);
    }
    (void)hardware_memory_account(n);
    struct core_record *records = sim_disk_records(d);
    struct core_start start = {.term = d->term,
                               .voted_for = d->voted_for,
                               .incarnation = d->incarnation,
                               .position = buf_bytes(&d->position),
                               .records = records,
                               .n = d->n,
                               .fault = d->fault,
                               .boot_ms = sim_boot_ms(n),
                               .wall_ms = sim_wall_ms(n)};
    /* Entries long before the checkpoint are not loaded. */
    uint64_t checkpoint = core_position_index(buf_bytes(&d->position));
    if (checkpoint > d->first && checkpoint < d->first + d->n) {
        size_t skipped = (size_t)sim_below(n->sim, checkpoint - d->first + 1);
        start.records += skipped;
        start.n -= skipped;
    }
    char error[256] = "";
    machine_start(n, buf_bytes(&d->state));
    n->last_index = core_position_index(buf_bytes(&d->position));
    n->last_stamp = 0;
    n->published = 0;
    int rc = core_create(&n->core, &opt, &start, error);
    mem_free(records);
    if (rc != 0) {
        sim_fail("node %llu does not start: %s", (unsigned long long)n->id,
                 error);
        machine_of(n)->destroy(n->machine);
        (void)hardware_memory_account(NULL);
        return;
    }
    n->alive = true;
    sim_trace(n->sim, "node %d starts, term %d, log %d..%d, checkpoint %d",
              (int)n->id, (int)d->term, (int)d->first,
              (int)(d->first + d->n) - 1, (int)n->last_index);
    sim_turn_begin(n);
    sim_turn_end(n);
    (void)hardware_memory_account(NULL);
    sim_schedule(
        n->sim, 10 * SIM_MS,
        (struct sim_event){.kind = SIM_STEP, .node = n->id, .life = n->life});
    sim_schedule(
        n->sim, 500 * SIM_MS,
        (struct sim_event){.kind = SIM_CUT, .node = n->id, .life = n->life});
    for (uint64_t peer = 1; peer <= n->sim->opt.nodes; peer++) {
        if (peer != n->id) {
            sim_schedule(n->sim, sim_below(n->sim, 20 * SIM_MS),
                         (struct sim_event){
                             .kind = SIM_CONNECT, .node = n->id, .peer = peer});
        }
    }
}

static void inbox_clear(struct sim_node *n)
{
    for (size_t i = 0; i < n->inbox_n; i++) {
        buf_close(&n->inbox[i].data);
        buf_close(&n->inbox[i].more);
    }
    n->inbox_n = 0;
}

static void process_end(struct sim_node *n)
{
    sim_run_as(n, 0);
    sim_post_late(n);
    machine_of(n)->destroy(n->machine);
    core_destroy(n->core);
    if (n->hardware != NULL) {
        hardware_process_end(n);
    }
    for (unsigned t = 0; t < SIM_THREADS; t++) {
        n->threads[t].wake_at = 0;
    }
    n->read.done = NULL;
    n->core = NULL;
    n->machine = NULL;
    n->alive = false;
    n->paused = false;
    n->cutting = false;
    n->installing = false;
    n->incarnation = 0;
    n->lease_until = 0;
    n->life++;
    inbox_clear(n);
}

/* A random prefix of what was not yet durable survives. `silent`: the peers
 * notice only later. */
void sim_node_crash(struct sim_node *n, bool silent)
{
    struct sim *s = n->sim;
    if (!n->alive) {
        return;
    }
    sim_totals.crashes++;
    sim_trace(n->sim, "node %d crashes, applied %d", (int)n->id,
              (int)core_applied(n->core));
    process_end(n);
    size_t survived = (size_t)sim_below(s, n->writes_n + 1);
    disk_finish(n, n->writes_n, survived);
    n->disk_busy = false;
    if (n->cut_position.len > 0 && sim_below(s, 2) == 0) {
        sim_checkpoint_done(n);
    }
    buf_clear(&n->cut_position);
    for (uint64_t peer = 1; peer <= s->opt.nodes; peer++) {
        if (peer != n->id) {
            uint64_t delay = silent ? sim_below(s, 4000 * SIM_MS) : 1000;
            sim_links_reset(s, n->id, peer, delay);
        }
    }
}

void sim_disk_close(struct sim_disk *d)
{
    disk_cut_end(d, 0);
    mem_free(d->records);
    buf_close(&d->position);
    buf_close(&d->state);
    *d = (struct sim_disk){0};
}

/* The disk is replaced by an empty one. `joins`: the node begins no cluster. */
void sim_node_wipe(struct sim_node *n, bool joins)
{
    assert(!n->alive);
    sim_trace(n->sim, "node %d loses its disk", (int)n->id);
    sim_disk_close(&n->disk);
    n->wiped = joins;
}

void sim_node_close(struct sim_node *n)
{
    if (n->alive) {
        process_end(n);
    }
    disk_finish(n, n->writes_n, 0);
    mem_free(n->writes);
    mem_free(n->late);
    mem_free(n->inbox);
    buf_close(&n->cut_position);
    buf_close(&n->cut_state);
    buf_close(&n->staged_position);
    buf_close(&n->staged_state);
    sim_disk_close(&n->disk);
}

/* ---- checkpoints and snapshots */

void sim_node_checkpoint(struct sim_node *n)
{
    if (n->hardware != NULL) {
        n->hardware->process.checkpoint_asked = true;
        return;
    }
    if (n->cutting || n->installing ||
        core_applied(n->core) ==
            core_position_index(buf_bytes(&n->disk.position))) {
        return;
    }
    n->cutting = true;
    buf_clear(&n->cut_position);
    buf_clear(&n->cut_state);
    core_position(n->core, &n->cut_position);
    machine_of(n)->save(n->machine, &n->cut_state);
    sim_schedule(n->sim, 100 + sim_below(n->sim, n->sim->cut_max),
                 (struct sim_event){
                     .kind = SIM_CHECKPOINT, .node = n->id, .life = n->life});
}

static void buf_swap(struct buf *a, struct buf *b)
{
    struct buf t = *a;
    *a = *b;
    *b = t;
}

void sim_checkpoint_done(struct sim_node *n)
{
    n->cutting = false;
    buf_swap(&n->disk.position, &n->cut_position);
    buf_swap(&n->disk.state, &n->cut_state);
    if (n->alive) {
        /* Most seeds pretend to have a backlog on disk, which makes the log
         * worth keeping, and mostly there is space for it. */
        core_set_log_budget(n->core,
                            sim_below(n->sim, 20) == 0 ? 0 : UINT64_MAX, false);
        core_checkpointed(n->core, buf_bytes(&n->disk.position),
                          n->disk.state.len * (1 + n->sim->opt.seed % 7 * 8));
    }
    buf_clear(&n->cut_position);
}

/* The staged snapshot is loaded: swap disk and memory. */
void sim_node_install(struct sim_node *n)
{
    n->installing = false;
    sim_totals.installs++;
    n->disk.fault = CLUSTER_DATA_INTACT;
    buf_swap(&n->disk.position, &n->staged_position);
    buf_swap(&n->disk.state, &n->staged_state);
    if (n->hardware != NULL) { /* the staged file replaces the old one */
        n->hardware->state_file = 0;
        n->hardware->state_blocks = 0;
    }
    uint64_t index = core_position_index(buf_bytes(&n->disk.position));
    n->last_index = index;
    sim_trace(n->sim, "node %d installed %d", (int)n->id, (int)index);
    if (machine_of(n)->install != NULL) {
        machine_of(n)->install(n->machine, buf_bytes(&n->disk.state));
        return;
    }
    machine_of(n)->destroy(n->machine);
    machine_start(n, buf_bytes(&n->disk.state));
    core_installed(n->core);
}

/* ---- what machines may do */

int sim_node_propose(struct sim_node *n, struct bytes payload, uint64_t cookie)
{
    return core_propose(n->core, payload, cookie);
}

void sim_node_barrier(struct sim_node *n, uint64_t index, uint64_t cookie)
{
    uint64_t id = 0;
    sim_check_barrier_wait(n, index, cookie, &id);
    core_barrier(n->core, index, id);
}

uint64_t sim_node_id(const struct sim_node *n)
{
    return n->id;
}

bool sim_node_is_outsider(const struct sim_node *n)
{
    return n->outsider;
}

uint64_t sim_node_applied(const struct sim_node *n)
{
    return core_applied(n->core);
}

void **sim_node_shared(struct sim_node *n)
{
    return &n->sim->shared;
}
