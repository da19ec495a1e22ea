#include "broker/replica/replica.h"

#include "base/clock.h"
#include "base/counter.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/planted.h"
#include "broker/replica/backlog.h"
#include "broker/replica/bridges.h"
#include "broker/replica/crash/crash.h"
#include "broker/replica/expected_clients.h"
#include "broker/replica/internal.h"
#include "broker/replica/node_name.h"
#include "broker/replica/prefetch.h"
#include "broker/replica/pressure.h"
#include "broker/replica/requests.h"
#include "broker/replica/tenants.h"
#include "broker/replica/ticket_sync.h"
#include "broker/state/model/backlog.h"
#include "broker/state/timeouts/timeout_names.h"
#include "storage/snapshot.h"
#include "storage/verify.h"

#include <assert.h>

/* Ending gracefully: this long for pending commands, before leadership goes. */
#define REPLICA_STOP_MS 3000u

/* ---- rows that the machine has forgotten (machine_options.read) */
static int read_row(void *ctx, uint8_t table, uint64_t key, struct bytes *out)
{
    struct replica *r = ctx;
    if (r->installing) {
        return ERR_CLOSED;
    }
    if (r->view == NULL) {
        int rc = tables_view_open(r->tables, &r->view);
        if (rc != 0) {
            return rc;
        }
    }
    int rc = tables_view_get(r->view, table, key, out);
    if (rc == ERR_CORRUPT && r->cluster != NULL) {
        (void)cluster_report_damage(r->cluster); /* for the next start */
        crash_acquit();
        fatal("replica",
              "%s is damaged: " ERROR_DAMAGE_ADVICE,
              r->state_env.path);
    }
    return rc;
}

/* machine_options.message_size_max */
static uint32_t message_size_max(void *ctx)
{
    const struct replica *r = ctx;
    return r->access != NULL ? access_message_size_max(r->access) : 0;
}

/* machine_options.is_wanted */
static bool is_wanted(void *ctx, struct bytes topic)
{
    struct replica *r = ctx;
    return r->alone && replica_workers_for(r, topic) != 0;
}

/* At the end of a turn, and when there is something newer to read. */
static void forget_view(struct replica *r)
{
    tables_view_close(r->view);
    r->view = NULL;
}

/* ---- what the cluster tells (struct cluster_events) */
static void apply(void *ctx, const struct cluster_entry *e)
{
    struct replica *r = ctx;
    struct replica_proposal *p =
        e->mine ? (struct replica_proposal *)(uintptr_t)e->cookie : NULL;
    struct machine_at at = {.index = e->index,
                            .stamp_ms = e->stamp_ms,
                            .node = e->node,
                            .incarnation = e->incarnation,
                            .level = e->level};
    if (p != NULL && p->count > r->proposals.results_cap) {
        r->proposals.results =
            mem_grow(r->proposals.results, &r->proposals.results_cap, p->count,
                     sizeof(*r->proposals.results));
    }
    /* The answer to this entry's messages may need the earlier routes. */
    if (r->incarnation != 0) {
        replica_routes_post(r);
    }
    crash_begin_entry(e->index);
    machine_observe(r->machine, &crash_observer);
    int n = machine_apply(r->machine, &at, e->payload,
                          p != NULL ? r->proposals.results : NULL,
                          p != NULL ? p->count : 0);
    crash_end_entry();
    if (n < 0) {
        fatal("replica",
              "log entry %llu cannot be applied (%s): this version of avocetd "
              "is older than the cluster's, or its log is damaged",
              (unsigned long long)e->index, error_text(n));
    }
    cluster_concerns(r->cluster,
                     machine_concerned(r->machine) | r->calls.concerned);
    r->calls.concerned = 0;
    r->log_bytes += e->payload.len;
    replica_shortage_applied(r, e->payload);
    counter_add(COUNTER_CLUSTER_APPLIED, (uint64_t)n);
    if (p != NULL) {
        replica_proposal_applied(r, p, e->index, (size_t)n);
    }
    replica_fanouts_answer(r, e->index);
}

/* Bounds memory while a log is replayed, and if the leader's pacing is late.
 * Without space no checkpoint will come. The cluster then refuses new data for
 * this node, which goes on for its consumers. It does not for an omitted one. */
static bool can_apply(void *ctx, bool omitted)
{
    struct replica *r = ctx;
    r->omitted = omitted;
    r->apply_waits = replica_backlog_load(r) >= REPLICA_LOAD_STOP &&
                     (omitted || !checkpoint_full(r->checkpoint));
    return !r->apply_waits &&
           (r->prefetch == NULL || prefetch_is_ready(r->prefetch));
}

static void node_up(void *ctx, const struct cluster_entry *e, uint64_t node,
                    uint64_t incarnation)
{
    struct replica *r = ctx;
    struct machine_at at = {e->index, e->stamp_ms, node, incarnation, e->level};
    machine_node_up(r->machine, &at, node, incarnation);
    log_notice("cluster", "node %llu is up", (unsigned long long)node);
    replica_send_nodes(r);
}

static void node_down(void *ctx, const struct cluster_entry *e, uint64_t node,
                      uint64_t incarnation)
{
    struct replica *r = ctx;
    struct machine_at at = {e->index, e->stamp_ms, node, incarnation, e->level};
    machine_node_down(r->machine, &at, node, incarnation);
    log_notice("cluster", "node %llu is down", (unsigned long long)node);
    replica_send_nodes(r);
}

static void level(void *ctx, const struct cluster_entry *at, uint32_t n)
{
    struct replica *r = ctx;
    const struct machine_at entry = {
        .index = at->index, .stamp_ms = at->stamp_ms, .level = n};
    crash_begin_entry(at->index);
    machine_level_raised(r->machine, &entry);
    crash_end_entry();
    log_notice("cluster", "cluster feature level is %u", n);
    replica_send_nodes(r);
}

static void incarnation_open(void *ctx, uint64_t incarnation)
{
    struct replica *r = ctx;
    r->incarnation = incarnation;
    r->awaits_first_incarnation = false;
    replica_database_opened(r);
    replica_interest_announce(r);
    replica_subscribe_again(r);
    replica_send_nodes(r);
    replica_send_incarnation(r, r->self, incarnation);
}

static void incarnation_closed(void *ctx, uint64_t incarnation)
{
    struct replica *r = ctx;
    r->incarnation = 0;
    replica_calls_abort(r);
    /* Behind those that are lost nothing may go out under the next one. */
    replica_proposals_drop(r);
    replica_subscribe_closed(r);
    log_warning("cluster",
                "this node was declared down: clients with "
                "replicated state are disconnected, to reconnect elsewhere");
    replica_send_incarnation(r, r->self, 0);
}

static void proposal_lost(void *ctx, uint64_t cookie)
{
    replica_proposal_lost(ctx, (struct replica_proposal *)(uintptr_t)cookie);
}

static void role_changed(void *ctx, enum cluster_role role, uint64_t leader,
                         uint64_t term)
{
    static const char *const names[] = {"follower", "candidate", "leader"};
    log_info("cluster", "role=%s leader=%llu term=%llu", names[role],
             (unsigned long long)leader, (unsigned long long)term);
    assert(!PLANTED(end_as_candidate) || role != CLUSTER_CANDIDATE ||
           term != 4);
    const struct replica *r = ctx;
    if (r->access != NULL) {
        access_lead(r->access, role == CLUSTER_LEADER);
    }
}

static void checkpoint_wanted(void *ctx)
{
    struct replica *r = ctx;
    checkpoint_ask(r->checkpoint);
}

static void install(void *ctx, const char *staging, struct bytes meta)
{
    struct replica *r = ctx;
    r->installing = true;
    replica_backlog_stop(r);
    forget_view(r);
    log_notice("cluster", "a snapshot arrived and is being loaded");
    checkpoint_load_staged(r->checkpoint, staging, &r->state_env,
                           &r->machine_options);
}

static void mesh_accept_peer(void *ctx, const struct channel *channel,
                             uint64_t node, uint64_t incarnation,
                             uint32_t worker, struct bytes rest)
{
    struct replica *r = ctx;
    struct exchange_mesh *x = mem_zalloc(1, sizeof(*x));
    x->item.type = EXCHANGE_MESH;
    x->channel = *channel;
    x->node = node;
    x->incarnation = incarnation;
    x->worker = worker;
    buf_add(&x->rest, rest.p, rest.len);
    replica_post(r, worker % r->workers, &x->item);
}

static void removed(void *ctx)
{
    log_notice("cluster", "this node was removed from the cluster: its clients "
                          "are disconnected");
    replica_send_incarnation(ctx, 0, 0);
}

/* ---- checkpoints */
static void checkpoint_position(void *ctx, struct buf *out)
{
    struct replica *r = ctx;
    cluster_position(r->cluster, out);
    r->log_bytes = 0;
}

static void checkpoint_done(void *ctx, struct bytes position)
{
    struct replica *r = ctx;
    forget_view(r);
    cluster_checkpointed(r->cluster, position);
    replica_backlog_measure(r);
}

static void checkpoint_loaded(void *ctx, struct machine *m, struct tables *t,
                              const char *error)
{
    struct replica *r = ctx;
    if (m == NULL) {
        fatal("replica", "the snapshot cannot be used: %s", error);
    }
    replica_routes_reset(r);
    replica_bans_reset(r);
    replica_config_reset(r);
    replica_database_replace(r, m);
    machine_destroy(r->machine);
    r->machine = m;
    r->tables = t;
    replica_backlog_start(r);
    machine_announce(m);
    r->installing = false;
    r->unreadable = false;
    log_notice("cluster", "the snapshot is in use");
    cluster_installed(r->cluster, t);
    replica_send_gap(r);
    replica_send_nodes(r);
}

static const struct checkpoint_events checkpoint_event_table = {
    .position = checkpoint_position,
    .done = checkpoint_done,
    .loaded = checkpoint_loaded,
};

/* ---- the inbox */
static void take_applied(struct replica *r, struct exchange_applied *x)
{
    r->applied_wait =
        mem_grow(r->applied_wait, &r->applied_wait_cap,
                 r->applied_wait_count + 1, sizeof(struct exchange_applied *));
    r->applied_wait[r->applied_wait_count++] = x;
    cluster_want_prompt(r->cluster);
}

static void answer_applied(struct replica *r)
{
    uint64_t applied = cluster_applied(r->cluster);
    size_t kept = 0;
    for (size_t i = 0; i < r->applied_wait_count; i++) {
        struct exchange_applied *x = r->applied_wait[i];
        if (x->index <= applied) {
            replica_answer(r, x->worker, &x->item);
        } else {
            r->applied_wait[kept++] = x;
        }
    }
    r->applied_wait_count = kept;
}

static void take_call(struct replica *r, struct exchange_call *c)
{
    struct inbox *reply_to = c->reply_to;
    c->fn(r, c);
    if (reply_to != NULL) {
        inbox_post(reply_to, &c->item);
    }
}

/* Publishers wait for that node: the leader may have to declare one down. */
static void take_link_down(struct replica *r, struct exchange_node *x)
{
    log_warning("mesh", "no connection to live node %llu",
                (unsigned long long)x->node);
    if (r->incarnation != 0 && !r->alone) {
        cluster_unreachable(r->cluster, x->node);
    }
    exchange_free(&x->item);
}

static void receive(void *ctx, struct inbox_item *item)
{
    struct replica *r = ctx;
    switch (item->type) {
    case EXCHANGE_BATCH:
        replica_take_batch(r, (struct exchange_batch *)item);
        break;
    case EXCHANGE_COMMAND:
        replica_take_command(r, (struct exchange_command *)item);
        break;
    case EXCHANGE_UNREAD:
        replica_take_unread(r, (struct exchange_unread *)item);
        break;
    case EXCHANGE_SUBSCRIBE:
        replica_take_subscribe(r, (struct exchange_subscribe *)item);
        break;
    case EXCHANGE_REPLAY:
        replica_take_replay(r, (struct exchange_replay *)item);
        break;
    case EXCHANGE_APPLIED:
        take_applied(r, (struct exchange_applied *)item);
        break;
    case EXCHANGE_REPLY:
        (void)replica_calls_offer(r, ((struct exchange_reply *)item)->message,
                                  false);
        exchange_free(item);
        break;
    case EXCHANGE_ROUTES:
        replica_routes_answered(r, (struct exchange_routes *)item);
        break;
    case EXCHANGE_CALL:
        take_call(r, (struct exchange_call *)item);
        break;
    case EXCHANGE_LINK_DOWN:
        take_link_down(r, (struct exchange_node *)item);
        break;
    default:
        fatal("replica",
              "an item of type %u reached the cluster thread, but is "
              "meant for a worker",
              (unsigned)item->type);
    }
}

/* ---- the turn */
static void stop_step(struct replica *r)
{
    if (!r->stopping) {
        return;
    }
    bool waiting = r->stop_graceful && replica_proposals_pending(r) &&
                   clock_mono_ms() < r->stop_deadline_ms;
    if (!waiting) {
        r->stopping = false;
        cluster_stop(r->cluster, r->stop_graceful);
    }
}

static enum checkpoint_retries retries_for(const struct cluster_status *status)
{
    if (!status->disk.awaits_snapshot) {
        return CHECKPOINT_RETRIES_KEEP;
    }
    return status->progress.snapshot_bytes > 0 ? CHECKPOINT_RETRIES_PAUSED
                                               : CHECKPOINT_RETRIES_TRIM;
}

/* With space, the log catches up at full speed. If the checkpoint sat out its
 * pause meanwhile, can_apply() would not bound the unwritten state. */
static void retry_checkpoint(struct replica *r)
{
    bool awaited = r->awaits_disk;
    r->awaits_disk = false;
    if (checkpoint_full(r->checkpoint)) {
        struct cluster_status status;
        cluster_status(r->cluster, &status);
        r->awaits_disk = status.disk.low;
        checkpoint_set_retries(r->checkpoint, retries_for(&status));
        if (awaited && !status.disk.low) {
            checkpoint_retry(r->checkpoint);
        }
    }
}

/* Workers check for backpressure in each turn; any item wakes them. */
static void pressure_step(struct replica *r)
{
    retry_checkpoint(r);
    /* A consumer can turn any job in memory into a dead letter. */
    cluster_set_unwritten(
        r->cluster,
        r->installing ? 0 : rows_growth_bytes(machine_rows(r->machine)),
        r->installing ? 0 : backlog_memory_bytes(r->machine),
        checkpoint_full(r->checkpoint));
    unsigned load = r->installing ? 0 : replica_backlog_load(r);
    cluster_set_busy(r->cluster, load >= REPLICA_LOAD_BUSY);
    cluster_set_behind(r->cluster, load >= REPLICA_LOAD_BEHIND);
    bool paused = *cluster_paused(r->cluster);
    if (r->paused && !paused) {
        replica_send_nodes(r);
    }
    r->paused = paused;
    replica_shortage_step(r);
}

/* Behind what the cluster did in this turn. What is proposed here goes out at
 * the start of the next one, so the loop does not block then. */
static bool before_sleep(void *ctx)
{
    struct replica *r = ctx;
    replica_starting_step(r);
    pressure_step(r);
    replica_tenants_step(r);
    replica_lead(r);
    if (r->on_turn != NULL) {
        r->on_turn(r->on_turn_ctx);
    }
    replica_node_name_step(r);
    replica_propose_claims(r);
    replica_routes_flush(r);
    replica_subscribe_step(r);
    bool more = replica_bans_step(r);
    replica_database_step(r);
    answer_applied(r);
    replica_effects_flush(r);
    replica_calls_step(r);
    if (r->on_caught_up != NULL && replica_has_quorum(r)) {
        r->on_caught_up(r->on_config_ctx);
        r->on_caught_up = NULL;
    }
    if (!r->installing && !r->unreadable) {
        replica_backlog_step(r);
        bool hold = cluster_streaming(r->cluster) &&
                    !replica_backlog_needs_checkpoint(r);
        more |=
            checkpoint_step(r->checkpoint, clock_boot_ms(), r->log_bytes, hold);
        more |= lanes_step(machine_lanes(r->machine));
        more |= ended_step(timeout_ends(r->machine));
        uint64_t now_ms = replica_now_ms(r);
        more |= retained_step(machine_retained(r->machine), now_ms);
        more |= prefetch_step(r->prefetch, now_ms);
    }
    more |= r->apply_waits && can_apply(r, r->omitted);
    forget_view(r);
    atomic_store_explicit(&r->retained,
                          retained_count(machine_retained(r->machine)),
                          memory_order_relaxed);
    stop_step(r);
    more |= r->proposals.building != NULL;
    return more || !inbox_sleep(r->inbox);
}

/* Before the cluster's part of a turn: takes what the workers sent. */
static void after_sleep(void *ctx)
{
    struct replica *r = ctx;
    inbox_awake(r->inbox);
    (void)inbox_drain(r->inbox);
    replica_propose_flush(r);
}

static void on_timer(evutil_socket_t fd, short what, void *ctx)
{
    /* The turn that this wakes up does the work. */
}

static void thread_main(void *arg)
{
    struct replica *r = arg;
    crash_attach_thread();
    cluster_run(r->cluster, before_sleep, after_sleep, r);
}

/* ---- life */
static const struct cluster_events event_table = {
    .apply = apply,
    .can_apply = can_apply,
    .calendar = replica_clock_calendar,
    .node_up = node_up,
    .node_down = node_down,
    .level = level,
    .incarnation_open = incarnation_open,
    .incarnation_closed = incarnation_closed,
    .proposal_lost = proposal_lost,
    .role = role_changed,
    .barrier_done = replica_barrier_done,
    .checkpoint_wanted = checkpoint_wanted,
    .install = install,
    .mesh_accept = mesh_accept_peer,
    .request = replica_handle_request,
    .answer = replica_handle_answer,
    .removed = removed,
};

static int load_state(struct replica *r, struct tables_view *view,
                      struct bytes meta, struct buf *position, char *error)
{
    struct bytes blob;
    int rc = checkpoint_meta(meta, &blob);
    if (rc != 0) {
        snprintf(error, 256, "the state in %s cannot be used: %s", r->data_dir,
                 rc == ERR_VERSION ? "another version of avocetd wrote it"
                                   : "its meta record is damaged");
        return rc;
    }
    buf_add(position, blob.p, blob.len);
    char why[512] = "the state has a corrupt page or row";
    /* LMDB crashes on some damaged pages. The backlogs are not loaded. */
    rc = tables_verify_except(r->tables, ROW_RECORD, ROW_LANE_TABLES_END);
    rc = rc == ERR_CORRUPT ? rc : machine_load(r->machine, view, why);
    if (rc == ERR_VERSION) {
        snprintf(error, 256,
                 "%.60s: %.100s; install the newer version that wrote it",
                 r->data_dir, why);
    } else if (rc != 0) {
        snprintf(error, 256,
                 "%.44s: %.94s; " ERROR_DAMAGE_ADVICE,
                 r->data_dir, why);
    }
    return rc;
}

static int open_state(struct replica *r, const struct replica_options *opt,
                      struct buf *position, char *error)
{
    char *path = mem_printf("%s/state", opt->data_dir);
    r->staging = mem_printf("%s/staging", opt->data_dir);
    int rc = snapshot_recover(r->staging, path);
    if (rc != 0) {
        snprintf(error, 256, "%.100s cannot be changed: %s; %s", opt->data_dir,
                 error_text(rc), env_advice(rc));
        mem_free(path);
        return rc;
    }
    r->state_env = (struct env_options){.path = path,
                                        .kind = "state",
                                        .version = CHECKPOINT_FORMAT,
                                        .version_min = CHECKPOINT_FORMAT,
                                        .version_max = CHECKPOINT_FORMAT_MAX,
                                        .map_bytes = opt->cluster.map_bytes,
                                        .sync = true};
    rc = tables_open(&r->tables, &r->state_env, error);
    if (rc != 0) {
        return rc;
    }
    struct tables_view *view;
    rc = tables_view_open(r->tables, &view);
    if (rc != 0) {
        snprintf(error, 256, "%s: cannot be read", path);
        return rc;
    }
    struct bytes meta = tables_view_meta(view);
    if (meta.len > 0) {
        rc = load_state(r, view, meta, position, error);
    }
    tables_view_close(view);
    return rc;
}

int replica_open(struct replica **out, const struct replica_options *opt,
                 char *error)
{
    struct replica *r = mem_zalloc(1, sizeof(*r));
    struct buf position = {0};
    r->workers = opt->workers;
    r->self = opt->cluster.id;
    r->data_dir = mem_strdup(opt->data_dir);
    replica_settings_init(r, opt);
    r->access = opt->access == NULL ? NULL : access_ref(opt->access);
    list_init(&r->proposals.flying);
    replica_subscribe_init(r);
    r->routes.index = filter_index_create(sizeof(struct replica_route));
    replica_calls_init(r);
    r->bans = bans_create();
    r->users_gone = (struct dictionary)DICTIONARY_EMPTY;
    r->admission = opt->admission;
    r->awaits_first_incarnation = true;
    r->is_founder = opt->cluster.bootstrap_n > 0;
    r->machine_options = (struct machine_options){
        .self = r->self,
        .events = &replica_machine_events,
        .ctx = r,
        .read = read_row,
        .message_size_max = message_size_max,
        .is_wanted = opt->cluster.listen == NULL ? is_wanted : NULL};
    r->machine = machine_create(&r->machine_options);
    int rc = open_state(r, opt, &position, error);
    char damage[256];
    r->unreadable = rc == ERR_CORRUPT && position.len > 0;
    if (r->unreadable) {
        memcpy(damage, error, sizeof damage);
        machine_destroy(r->machine);
        r->machine = machine_create(&r->machine_options);
    }
    if (rc == 0 || r->unreadable) {
        struct cluster_options co = opt->cluster;
        co.unreadable = r->unreadable ? damage : NULL;
        co.data_dir = opt->data_dir;
        co.state = r->tables;
        co.position = buf_bytes(&position);
        co.events = &event_table;
        co.events_ctx = r;
        rc = cluster_open(&r->cluster, &co, error);
    }
    buf_close(&position);
    if (rc != 0) {
        replica_destroy(r);
        return rc;
    }
    if (r->unreadable) {
        log_error("replica",
                  "%s is damaged; check the disk. This node votes, but does "
                  "not serve until the leader has repaired it",
                  r->state_env.path);
    }
    r->alone = cluster_alone(r->cluster);
    struct event_base *base = cluster_base(r->cluster);
    r->inbox = inbox_create(base, receive, r);
    r->timer = event_new(base, -1, 0, on_timer, r);
    r->calls.timer = event_new(base, -1, 0, on_timer, r);
    r->bridges = replica_bridges_create(r);
    r->ticket_sync = ticket_sync_create(r->cluster, r->self, opt->ticket_keys);
    struct checkpoint_events ce = checkpoint_event_table;
    ce.ctx = r;
    r->checkpoint = checkpoint_start(base, r->machine, r->tables, &ce);
    replica_backlog_start(r);
    *out = r;
    return 0;
}

void replica_connect(struct replica *r, struct inbox *const *workers,
                     unsigned n)
{
    assert(n == r->workers);
    for (unsigned w = 0; w < n; w++) {
        r->out[w].inbox = workers[w];
    }
}

struct inbox *replica_inbox(struct replica *r)
{
    return r->inbox;
}

void replica_start(struct replica *r)
{
    machine_announce(r->machine);
    expected_clients_load(r);
    if (r->access != NULL) {
        access_serve(r->access, replica_publish, r);
    }
    r->thread = thread_start("cluster", thread_main, r);
}

static void stop_call(void *owner, struct exchange_call *call)
{
    struct replica *r = owner;
    r->stopping = true;
    r->stop_graceful = call->arg != NULL;
    r->stop_deadline_ms = clock_mono_ms() + REPLICA_STOP_MS;
    mem_free(call);
}

void replica_stop(struct replica *r, bool graceful)
{
    if (r->thread == NULL) {
        return;
    }
    struct exchange_call *call = mem_zalloc(1, sizeof(*call));
    call->item.type = EXCHANGE_CALL;
    call->fn = stop_call;
    call->arg = graceful ? r : NULL;
    inbox_post(r->inbox, &call->item);
    thread_join(r->thread);
    r->thread = NULL;
    expected_clients_store(r);
    if (graceful && !r->installing && !r->unreadable) {
        checkpoint_final(r->checkpoint);
    }
}

static void drop_chain(struct replica_chain *c)
{
    while (c->first != NULL) {
        struct inbox_item *next = c->first->next;
        exchange_free(c->first);
        c->first = next;
    }
}

static void drop_outgoing(struct replica *r)
{
    for (unsigned w = 0; w < r->workers; w++) {
        struct replica_outgoing *o = &r->out[w];
        if (o->deliveries != NULL) {
            exchange_free(&o->deliveries->item);
        }
        if (o->routes != NULL) {
            exchange_free(&o->routes->item);
        }
        drop_chain(&o->items);
        drop_chain(&o->answers);
    }
}

void replica_destroy(struct replica *r)
{
    if (r == NULL) {
        return;
    }
    assert(r->thread == NULL);
    if (r->checkpoint != NULL) {
        replica_backlog_stop(r);
        checkpoint_stop(r->checkpoint);
        replica_backlog_stop(r); /* a snapshot may have been loaded meanwhile */
    }
    if (r->cluster != NULL) {
        event_free(r->timer);
        event_free(r->calls.timer);
        ticket_sync_destroy(r->ticket_sync);
        inbox_destroy(r->inbox); /* what was in it is proposed … */
        replica_proposals_drop(r);
        replica_bridges_destroy(r->bridges);
        cluster_close(r->cluster);
    }
    drop_outgoing(r);
    replica_subscribe_close(r);
    replica_guests_close(r);
    replica_routes_close(r);
    replica_calls_close(r);
    u64map_close(&r->grace.postponed);
    machine_destroy(r->machine);
    tables_view_close(r->view);
    access_unref(r->access);
    bans_destroy(r->bans);
    dictionary_clear(&r->users_gone);
    if (r->tables != NULL) {
        tables_close(r->tables);
    }
    for (size_t i = 0; i < r->applied_wait_count; i++) {
        exchange_free(&r->applied_wait[i]->item);
    }
    mem_free(r->applied_wait);
    mem_free(r->proposals.results);
    buf_close(&r->claims);
    mem_free((char *)(uintptr_t)r->state_env.path);
    mem_free(r->staging);
    mem_free(r->data_dir);
    replica_settings_close(r);
    mem_free(r);
}
