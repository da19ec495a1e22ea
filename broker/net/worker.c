#include "broker/net/worker_private.h"

#include "base/budget.h"
#include "base/cgroup.h"
#include "base/clock.h"
#include "base/counter.h"
#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/thread.h"
#include "broker/limits/user_connections.h"

#include <assert.h>
#include <errno.h>
#include <event2/event.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define POOL_KEEP_BYTES      (16u * 1024 * 1024)
#define REASON_SHUTTING_DOWN 0x8Bu
/* So long others' messages are taken before connections and links get their
 * turn: these are closed, and nodes given up, when they seem silent. */
#define INBOX_US 5000u
/* Time for the other nodes to learn that a member has left, and for their last
 * messages to arrive. */
#define RELAY_QUIET_MS 300U

/* ---- messages */

static void run_call(struct worker *w, struct inbox_item *item)
{
    struct exchange_call *call = container_of(item, struct exchange_call, item);
    struct inbox *reply_to = call->reply_to;
    if (reply_to == w->inbox) {
        call->done(call); /* our own has come back */
        return;
    }
    call->fn(w, call); /* without reply_to, the call is gone now */
    if (reply_to != NULL) {
        inbox_post(reply_to, item);
    }
}

static void take_socket(struct worker *w, struct inbox_item *item)
{
    struct exchange_socket *s =
        container_of(item, struct exchange_socket, item);
    struct stream_peer peer = {.port = s->port};
    memcpy(peer.address, s->address, sizeof peer.address);
    worker_adopt(w, s->listener, s->fd, &peer);
    s->fd = -1;
    exchange_free(item);
}

static void take_mesh(struct worker *w, struct inbox_item *item)
{
    struct exchange_mesh *m = container_of(item, struct exchange_mesh, item);
    if (w->host.mesh != NULL) {
        mesh_accept(w->host.mesh, m);
        m->channel = (struct channel){.fd = -1};
    }
    exchange_free(item);
}

static void on_item(void *ctx, struct inbox_item *item)
{
    struct worker *w = ctx;
    connections_wake(&w->connections);
    w->connections.busy = true;
    if (item->type == EXCHANGE_CALL) {
        run_call(w, item);
        return;
    }
    if (w->ended) {
        exchange_free(item);
        return;
    }
    switch (item->type) {
    case EXCHANGE_SOCKET:
        take_socket(w, item);
        return;
    case EXCHANGE_MESH:
        take_mesh(w, item);
        return;
    default:
        session_host_receive(&w->host, item);
    }
}

/* ---- the mesh speaks */

static bool on_mesh_received(void *ctx, struct message *m, uint64_t group,
                             uint64_t member, uint64_t after)
{
    struct worker *w = ctx;
    connections_wake(&w->connections);
    w->connections.busy = true;
    return session_mesh_received(&w->host, m, group, member, after);
}

static void on_mesh_acked(void *ctx, uint64_t ticket)
{
    struct worker *w = ctx;
    connections_wake(&w->connections);
    w->connections.busy = true;
    session_mesh_acked(&w->host, ticket);
}

static void on_mesh_lost(void *ctx, struct message *m, uint64_t group,
                         uint64_t member, bool sent)
{
    struct worker *w = ctx;
    connections_wake(&w->connections);
    w->connections.busy = true;
    session_mesh_lost(&w->host, m, group, member, sent);
}

static void on_mesh_room(void *ctx)
{
    struct worker *w = ctx;
    connections_wake(&w->connections);
    w->connections.busy = true;
    session_mesh_room(&w->host);
}

static void on_mesh_lag(void *ctx, const struct lag_notice *notice)
{
    struct worker *w = ctx;
    connections_wake(&w->connections);
    w->connections.busy = true;
    session_mesh_lag(&w->host, notice);
}

static void on_unreachable(void *ctx, uint64_t node, uint64_t incarnation)
{
    struct worker *w = ctx;
    struct exchange_node *n = mem_zalloc(1, sizeof *n);
    n->item.type = EXCHANGE_LINK_DOWN;
    n->node = node;
    n->incarnation = incarnation;
    inbox_post(w->host.cluster, &n->item);
}

/* ---- a turn */

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
    struct worker *w = arg;
    w->timer_fired = true;
    connections_wake(&w->connections);
    for (size_t i = 0; i < WORKER_LISTENERS_MAX; i++) {
        if (w->listeners[i] != NULL) {
            listener_tick(w->listeners[i]);
        }
    }
    connections_tick(&w->connections);
    session_host_tick(&w->host);
}

static void poll_once(struct worker *w, int flags)
{
    if (event_base_loop(w->base, flags) < 0) {
        fatal("net", "event loop failed: %s", strerror(errno));
    }
}

static void take_pending(struct worker *w)
{
    w->connections.busy = false;
    connections_resume(&w->connections);
    /* on_item() says whether it was busy */
    (void)inbox_drain_some(w->inbox, INBOX_US);
    /* Otherwise each item would wait for the large writes of all earlier ones.
     */
    if (inbox_is_behind(w->inbox) && connections_defer_bulk(&w->connections)) {
        (void)inbox_drain_some(w->inbox, INBOX_US);
    }
}

/* Goes on while input comes, so that what is written goes out in few large
 * writes; but not for longer than gather_us. Input comes from connections and
 * links: what else the base has is looked at once. */
static void gather(struct worker *w)
{
    uint64_t until = 0;
    do {
        take_pending(w);
        if (until == 0 || w->host.mesh != NULL) {
            poll_once(w, EVLOOP_ONCE | EVLOOP_NONBLOCK);
        } else {
            connections_poll(&w->connections);
        }
        if (until == 0) {
            until = clock_mono_us() + w->opt.gather_us;
        } else if (clock_mono_us() >= until) {
            return;
        }
    } while (w->connections.busy);
}

/* Whether to poll for more input after a wake-up. A worker with time to spare
 * rarely finds any, and the system call would delay its output. With busy
 * polling, the pacer is off and never quiet, so the option is tested here. */
static bool polls_again(const struct worker *w)
{
    return w->opt.gather_interval_us != 0 && !pacer_is_quiet(&w->pacer);
}

/* The parts of memory_limit that the buffers of connections may take. They
 * shrink when the node is near the limit. */
static void share_budget(struct worker *w)
{
    uint64_t limit = budget_limit();
    uint64_t used = budget_used();
    bool tight = budget_is_tight();
    w->connections.headroom = used < limit ? limit - used : 0;
    if (w->host.mesh != NULL) {
        size_t share = limit / 8 / w->opt.workers;
        size_t max = w->opt.mesh_bytes_max;
        mesh_set_link_limit(w->host.mesh, share < max ? share : max);
    }
    w->host.pool.ledger.limit = limit / (tight ? 16 : 4);
    /* A batch must not look like the backlog of a slow subscriber. */
    size_t batch = w->host.limits.outbox_bytes_max / 2;
    w->host.pool.batch_bytes =
        batch < OUTBOX_BATCH_BYTES ? batch : OUTBOX_BATCH_BYTES;
    w->connections.input_limit = limit / (tight ? 32 : 8) / w->opt.workers;
    w->host.memory = !tight         ? SESSION_MEMORY_AMPLE
                     : used < limit ? SESSION_MEMORY_TIGHT
                                    : SESSION_MEMORY_EXHAUSTED;
    if (!tight) {
        w->connections.ample_ms = w->host.now_ms;
    }
}

static void on_wake(evutil_socket_t fd, short what, void *arg)
{
    struct worker *w = arg;
    w->timer_fired = true; /* the iteration that follows does the work */
}

static void schedule_wake(struct worker *w)
{
    struct timeval after = clock_timeval(SESSION_PAUSE_CHECK_MS);
    bool waits = w->host.pausing || w->draining || w->stopping ||
                 !list_empty(&w->connections.claims);
    if (waits && !evtimer_pending(w->wake, NULL) &&
        event_add(w->wake, &after) != 0) {
        fatal("net", "cannot add an event to the event base");
    }
}

/* Acknowledgements that are overdue wait for an item in the inbox instead. */
static void schedule_acks(struct worker *w)
{
    const struct session_host *h = &w->host;
    if (h->acks_due_ms <= h->now_ms) {
        if (w->acks_scheduled) {
            w->acks_scheduled = false;
            (void)event_del(w->acks_due);
        }
        return;
    }
    w->acks_scheduled = true;
    struct timeval after = clock_timeval(h->acks_due_ms - h->now_ms);
    if (!evtimer_pending(w->acks_due, NULL) &&
        event_add(w->acks_due, &after) != 0) {
        fatal("net", "cannot add an event to the event base");
    }
}

static void schedule_jobs(struct worker *w)
{
    const struct session_host *h = &w->host;
    if (h->jobs_due_ms == 0 || (h->jobs_due_ms == w->jobs_scheduled_ms &&
                                evtimer_pending(w->jobs_due, NULL))) {
        return;
    }
    w->jobs_scheduled_ms = h->jobs_due_ms;
    uint64_t ms = h->jobs_due_ms > h->now_ms ? h->jobs_due_ms - h->now_ms : 0;
    struct timeval after = clock_timeval(ms);
    if (event_add(w->jobs_due, &after) != 0) {
        fatal("net", "cannot add an event to the event base");
    }
}

static void end_turn(struct worker *w)
{
    connections_end_sessions(&w->connections);
    session_host_flush(&w->host);
    if (w->host.mesh != NULL) {
        mesh_flush(w->host.mesh);
    }
    connections_flush(&w->connections);
    connections_reap(&w->connections);
    worker_end_listeners_wait(w);
    share_budget(w);
    session_host_shed(&w->host);
    schedule_wake(w);
    schedule_acks(w);
    schedule_jobs(w);
}

/* Polls without sleeping for a while, where the last gap was that short. True
 * if something came. */
static bool spin(struct worker *w)
{
    uint64_t until = w->slept_at_us + w->opt.busy_poll_us;
    w->timer_fired = false;
    while (clock_mono_us() < until) {
        w->connections.busy = false;
        (void)inbox_drain_some(w->inbox, INBOX_US);
        poll_once(w, EVLOOP_ONCE | EVLOOP_NONBLOCK);
        if (w->connections.busy || w->timer_fired) {
            return true;
        }
    }
    return false;
}

/* Sleeps while input accumulates, if the pacer asks for that. The inbox stays
 * awake, so other threads do not pay for a wake-up either. */
static bool pace(struct worker *w)
{
    struct pacer_totals totals = {.sporadic_reads =
                                      w->connections.sporadic_reads,
                                  .messages = w->host.messages};
    uint64_t now_us = clock_mono_us();
    if (pacer_ends_period(&w->pacer, now_us)) {
        totals.cpu = cpu_meter_read(&w->cpu);
    }
    uint32_t delay_us = pacer_delay_us(&w->pacer, totals, now_us);
    if (delay_us == 0) {
        return false;
    }
    struct timespec delay = {.tv_nsec = (long)delay_us * 1000};
    (void)nanosleep(&delay, NULL); /* an early end only gathers less */
    counter_add(COUNTER_WORKER_GATHER_SLEEPS, 1);
    return true;
}

/* Returns whether it has handled the input that was ready. */
static bool wait(struct worker *w)
{
    w->connections.awake = false;
    if (connections_pending(&w->connections) ||
        session_host_has_work(&w->host) || pace(w)) {
        return false;
    }
    bool spinning = w->opt.busy_poll_us > 0;
    if (spinning) {
        w->slept_at_us = clock_mono_us();
        if (w->spins && spin(w)) {
            return true;
        }
    }
    bool sleeps = inbox_sleep(w->inbox);
    if (sleeps) {
        poll_once(w, EVLOOP_ONCE);
        inbox_awake(w->inbox);
    }
    if (spinning) {
        w->spins = clock_mono_us() - w->slept_at_us < w->opt.busy_poll_us;
    }
    return sleeps;
}

/* The messages of a transient group exist only in memory, and its members pass
 * them on as they are disconnected. Any worker may have to relay them, so all
 * stay until the other nodes have those messages and have stopped sending. */
static void review_relay(struct worker *w)
{
    const struct session_host *h = &w->host;
    if (h->mesh != NULL &&
        (router_has_transient_member(h->router) ||
         (w->relays_until_ms != 0 && !mesh_is_idle(h->mesh)))) {
        w->relays_until_ms = h->now_ms + RELAY_QUIET_MS;
    }
}

/* The drain and the disconnect that follows it get grace_ms each. */
static void continue_stop(struct worker *w)
{
    if (!session_host_drain(&w->host) && w->host.now_ms < w->stop_at_ms) {
        return;
    }
    w->draining = false;
    w->stopping = true;
    review_relay(w);
    /* Another worker may still use all of its time for the drain. */
    w->stop_at_ms = w->grace_ms +
                    (w->relays_until_ms != 0 ? w->stop_at_ms : w->host.now_ms);
    connections_disconnect(&w->connections, REASON_SHUTTING_DOWN);
}

static bool is_over(const struct worker *w)
{
    bool is_done =
        w->connections.count == 0 && w->host.now_ms >= w->relays_until_ms;
    return w->stopping && (is_done || w->host.now_ms >= w->stop_at_ms);
}

static void announce_drained(struct worker *w)
{
    if (!w->drained && is_over(w)) {
        w->drained = true;
        (void)sem_post(&w->on_drained);
    }
}

static bool may_end(const struct worker *w)
{
    return w->drained && atomic_load(&w->released) && is_over(w);
}

static void run(void *arg)
{
    struct worker *w = arg;
    for (size_t i = 0; i < WORKER_LISTENERS_MAX; i++) {
        if (w->listeners[i] != NULL) {
            listener_start(w->listeners[i]);
        }
    }
    struct timeval second = {.tv_sec = 1};
    if (event_add(w->tick, &second) != 0) {
        fatal("net", "cannot add an event to the event base");
    }
    cpu_meter_open(&w->cpu);
    inbox_awake(w->inbox);
    while (!may_end(w)) {
        bool has_polled = wait(w);
        connections_wake(&w->connections);
        if (has_polled && !polls_again(w)) {
            take_pending(w);
        } else {
            gather(w);
        }
        if (w->draining) {
            continue_stop(w);
        }
        end_turn(w);
        if (w->draining || w->stopping) {
            review_relay(w);
            announce_drained(w);
        }
    }
    cpu_meter_close(&w->cpu);
    w->ended = true;
}

/* ---- life */

static struct event_base *new_base(void)
{
    struct event_config *config = event_config_new();
    struct event_base *base = NULL;
    /* One thread at a time uses a worker's base. */
    if (config != NULL &&
        event_config_set_flag(config, EVENT_BASE_FLAG_NOLOCK |
                                          EVENT_BASE_FLAG_IGNORE_ENV) == 0) {
        base = event_base_new_with_config(config);
    }
    if (base == NULL) {
        fatal("net", "cannot create an event base");
    }
    event_config_free(config);
    return base;
}

static struct mesh *new_mesh(struct worker *w)
{
    struct mesh_options opt = {.base = w->base,
                               .worker = w->opt.number,
                               .link_bytes_max = w->opt.mesh_bytes_max,
                               .unreachable_ms = w->opt.unreachable_ms,
                               .tls = w->opt.mesh_tls,
                               .dialer = w->opt.dialer,
                               .events = {.received = on_mesh_received,
                                          .acked = on_mesh_acked,
                                          .lost = on_mesh_lost,
                                          .room = on_mesh_room,
                                          .lag = on_mesh_lag,
                                          .timed_out = on_unreachable,
                                          .ctx = w}};
    return mesh_create(&opt);
}

static void open_host(struct worker *w)
{
    struct session_host *h = &w->host;
    const struct worker_options *opt = &w->opt;
    h->worker = opt->number;
    h->workers = opt->workers;
    h->cluster = opt->cluster;
    h->ack_delay_ms = SESSION_ACK_DELAY_MS;
    h->limits = opt->limits;
    h->listeners = opt->policies != NULL ? opt->policies : w->policies;
    h->access = opt->access;
    h->lease = opt->lease;
    h->paused = opt->paused;
    h->time_offset = opt->time_offset;
    h->retained_count = opt->retained_count;
    h->alone = opt->alone;
    h->starting = opt->starting;
    h->now_ms = clock_boot_ms();
    h->router = router_create(opt->number, 0);
    outbox_pool_init(&h->pool, POOL_KEEP_BYTES);
    uint64_t seed = 0;
    rand_secret(&seed, sizeof seed);
    rand_seed(&h->rand, seed);
    connections_init(&w->connections, w->base, h);
    w->connections.events =
        (struct connections_events){.arrived = worker_on_arrived,
                                    .left = worker_on_left,
                                    .may_linger = worker_may_linger,
                                    .ctx = w};
    w->connections.opener = w->opener;
    w->connections.inbox = w->inbox;
    w->connections.policies = w->like;
    h->users = admission_users(w->opt.admission);
    user_connections_set_global_max(h->users, h->limits.connections_max);
    user_connections_set_files_max(
        h->users, listener_clients_max(opt->workers, opt->listener_count));
    for (unsigned i = 0; i < opt->listener_count; i++) {
        user_connections_set_listener_max(h->users, i,
                                          opt->listeners[i].connections_max);
    }
    h->guesses = admission_guesses(w->opt.admission);
    h->redirects = admission_redirects(w->opt.admission);
    h->mesh = opt->alone ? NULL : new_mesh(w);
    session_host_init(h);
    share_budget(w);
}

struct worker *worker_create(const struct worker_options *opt)
{
    assert(opt->workers >= 1 && opt->workers <= EXCHANGE_WORKERS_MAX);
    assert(opt->number < opt->workers);
    struct worker *w = mem_zalloc(1, sizeof *w);
    w->opt = *opt;
    (void)sem_init(&w->on_drained, 0, 0);
    worker_take_listeners(w, opt);
    if (opt->admission == NULL) {
        w->own_admission = admission_create();
        w->opt.admission = w->own_admission;
    }
    atomic_init(&w->starting, opt->starting);
    atomic_flag_clear(&w->stop_asked);
    pacer_init(&w->pacer, opt->busy_poll_us > 0 ? 0 : opt->gather_interval_us,
               opt->quota_millicpus != 0 ? opt->quota_millicpus
                                         : cgroup_millicpu_limit(CGROUP_SELF));
    w->base = new_base();
    w->inbox = inbox_create(w->base, on_item, w);
    w->opener = opener_create(opt->number);
    w->tick = event_new(w->base, -1, EV_PERSIST, on_tick, w);
    w->wake = evtimer_new(w->base, on_wake, w);
    w->acks_due = evtimer_new(w->base, on_wake, w);
    w->jobs_due = evtimer_new(w->base, on_wake, w);
    if (w->tick == NULL || w->wake == NULL || w->acks_due == NULL ||
        w->jobs_due == NULL) {
        fatal("net", "cannot create an event");
    }
    open_host(w);
    return w;
}

struct inbox *worker_inbox(struct worker *w)
{
    return w->inbox;
}

void worker_connect(struct worker *w, struct inbox *const *inboxes, unsigned n)
{
    assert(n == w->opt.workers && w->thread == NULL);
    memcpy(w->host.inboxes, inboxes, n * sizeof(struct inbox *));
}

int worker_listen(struct worker *w, char *error)
{
    assert(w->thread == NULL);
    struct listener_events events = worker_listener_events(w);
    for (unsigned i = 0; i < w->opt.listener_count; i++) {
        const struct listener_options *opt = &w->opt.listeners[i];
        if (opt->dormant || (w->opt.number > 0 && listener_is_single(opt))) {
            continue;
        }
        int rc =
            listener_open(&w->listeners[i], w->base, opt, i, &events, error);
        if (rc != 0) {
            return rc;
        }
    }
    return 0;
}

uint16_t worker_listener_port(const struct worker *w, size_t listener)
{
    assert(listener < w->opt.listener_count);
    const struct listener *l = w->listeners[listener];
    return l == NULL ? w->opt.listeners[listener].port : listener_port(l);
}

void worker_start(struct worker *w)
{
    char name[16];
    (void)snprintf(name, sizeof name, "worker-%u", w->opt.number);
    w->thread = thread_start(name, run, w);
}

static void begin_serving(void *owner, struct exchange_call *call)
{
    struct worker *w = owner;
    w->host.starting = false;
    atomic_store(&w->starting, false);
}

void worker_serve(struct worker *w)
{
    assert(w->serve.fn == NULL);
    w->serve = (struct exchange_call){.item = {.type = EXCHANGE_CALL},
                                      .fn = begin_serving};
    inbox_post(w->inbox, &w->serve.item);
}

bool worker_is_starting(const struct worker *w)
{
    return atomic_load(&w->starting);
}

static void close_listeners(struct worker *w)
{
    for (size_t i = 0; i < WORKER_LISTENERS_MAX; i++) {
        listener_close(w->listeners[i]);
        w->listeners[i] = NULL;
    }
}

static void begin_stop(void *owner, struct exchange_call *call)
{
    struct worker *w = owner;
    close_listeners(w);
    w->draining = true;
    w->stop_at_ms = w->host.now_ms + w->grace_ms;
    continue_stop(w);
}

void worker_stop(struct worker *w, unsigned grace_ms)
{
    if (atomic_flag_test_and_set(&w->stop_asked)) {
        return;
    }
    w->grace_ms = grace_ms;
    w->stop = (struct exchange_call){.item = {.type = EXCHANGE_CALL},
                                     .fn = begin_stop};
    inbox_post(w->inbox, &w->stop.item);
}

void worker_await_drained(struct worker *w)
{
    assert(w->thread != NULL);
    while (sem_wait(&w->on_drained) != 0) {
        assert(errno == EINTR);
    }
}

void worker_release(struct worker *w)
{
    atomic_store(&w->released, true);
}

void worker_join(struct worker *w)
{
    worker_release(w);
    if (w->thread != NULL) {
        thread_join(w->thread);
        w->thread = NULL;
        opener_stop(w->opener);
    }
}

void worker_destroy(struct worker *w)
{
    if (w == NULL) {
        return;
    }
    worker_join(w);
    (void)sem_destroy(&w->on_drained);
    w->ended = true;
    (void)inbox_drain(w->inbox); /* streams come back from the opener */
    connections_close(&w->connections);
    inbox_destroy(w->inbox);
    opener_destroy(w->opener);
    close_listeners(w);
    session_host_close(&w->host);
    mesh_destroy(w->host.mesh);
    router_destroy(w->host.router);
    outbox_pool_close(&w->host.pool);
    event_free(w->tick);
    event_free(w->wake);
    event_free(w->acks_due);
    event_free(w->jobs_due);
    event_base_free(w->base);
    worker_free_listeners(w);
    admission_destroy(w->own_admission);
    mem_free(w);
}

struct session_host *worker_sessions(struct worker *w)
{
    return &w->host;
}

size_t worker_connections(const struct worker *w)
{
    return w->connections.count;
}

bool worker_accept(struct worker *w, size_t listener, bool accept)
{
    struct listener *l = w->listeners[listener];
    if (l == NULL || (accept && !listener_resume(l))) {
        return false;
    }
    if (!accept) {
        listener_suspend(l);
    }
    return true;
}

size_t worker_evict(struct worker *w, size_t max, const char *elsewhere)
{
    struct session_host *h = &w->host;
    const char *configured = h->limits.server_reference;
    if (elsewhere != NULL) {
        h->limits.server_reference = elsewhere;
    }
    size_t n = session_host_evict(h, max);
    h->limits.server_reference = configured;
    return n;
}

void worker_trace(struct worker *w, struct trace *const *traces, size_t count)
{
    connections_trace(&w->connections, traces, count);
}

void worker_apply(struct worker *w, const struct worker_settings *settings)
{
    struct session_host *h = &w->host;
    h->limits = settings->limits;
    user_connections_set_global_max(h->users, h->limits.connections_max);
    h->access = settings->access;
    h->access_generation++;
    if (settings->listeners != NULL) {
        h->listeners = settings->listeners;
    }
    if (settings->tls != NULL) {
        worker_take_contexts(w, settings->tls);
    }
    if (h->mesh != NULL) {
        mesh_set_tls(h->mesh, settings->mesh_tls);
    }
}
