/* A worker as its sessions know it: what broker/net does with sockets, done
 * with buffers that its clients write and read. */
#include "tests/sim/sim_mqtt.h"

#include "base/clock.h"
#include "base/mem.h"

#include <event2/event.h>

enum {
    MESH_BYTES = 4000, /* little, so that links are full */
    UNREACHABLE_MS = 1500,
    SOCKET_BYTES = 300,
};

/* ---- rights: all may come, and may do everything while they are there */

static uint8_t authenticate(void *ctx, const struct session_identity *who,
                            const struct session_credentials *credentials,
                            const struct session_question *question)
{
    return 0;
}

static bool decides(void *ctx, unsigned listener, enum session_action action)
{
    return false;
}

static enum session_names names(void *ctx, unsigned listener)
{
    return SESSION_NAMES_CHECKED;
}

static const struct session_access access = {
    .authenticate = authenticate, .decides = decides, .names = names};

static const struct session_listener listener = {
    .anonymous = true,
    .versions = SESSION_VERSIONS_ALL,
    .qos_max = 2,
    .retain_available = true,
};

static const struct session_limits limits = {
    .packet_size_max = 1 << 20,
    .connect_size_max = 4096,
    .receive_max = MQ_WINDOW,
    .inflight_max = MQ_INFLIGHT,
    .outbox_bytes_max = 1 << 12,
    .session_expiry_max = UINT32_MAX,
    .connect_timeout_ms = 10000,
};

/* ---- connections */

static void on_close(void *connection, uint8_t reason)
{
    ((struct mq_conn *)connection)->closing = true;
}

static void on_hold(void *connection)
{
    struct mq_conn *c = connection;
    c->held = true;
    pauses_note(c);
}

static void on_resume(void *connection)
{
    struct mq_conn *c = connection;
    c->held = false;
    pauses_note(c);
    mq_wake(c);
}

/* Gives the session the first `size` bytes; true if it took some. */
static bool feed(struct mq_conn *c, size_t size)
{
    size_t used = 0;
    size_t need = 0;
    enum session_verdict v =
        session_input(c->session, c->up.data, size, &used, &need);
    buf_consume(&c->up, used);
    c->closing |= v == SESSION_CLOSE;
    return used > 0;
}

static bool is_readable(const struct mq_conn *c)
{
    bool stalled = c->blocked && c->out.bytes > limits.outbox_bytes_max;
    return c->session != NULL && !c->closing && !c->held && !stalled;
}

static void on_drain(void *connection, bool parting)
{
    struct mq_conn *c = connection;
    while (is_readable(c) && c->up.len > 0 && feed(c, c->up.len)) {
    }
}

/* What the socket has now, cut anywhere; the rest may take its time. */
static void read_some(struct mq_conn *c, struct sim *s)
{
    size_t size = c->up.len;
    if (!is_readable(c)) {
        return;
    }
    if (s->now < c->more_at) {
        sim_wake_at(s->running, s->thread, c->more_at);
        return;
    }
    if (size == 0) {
        c->closing = c->client_gone && !session_postpones_end(c->session);
        return;
    }
    if (!s->calm && sim_below(s, 4) == 0) {
        size = 1 + (size_t)sim_below(s, size);
        c->more_at = s->now + sim_below(s, 20 * SIM_MS);
    }
    (void)feed(c, size);
    if (c->up.len > 0 || c->client_gone) {
        mq_wake(c);
    }
}

/* At most what the client's socket takes, but for the last of it. */
static void write_some(struct mq_conn *c, size_t room)
{
    struct session_info info;
    bool was_blocked = c->blocked;
    outbox_unmark(&c->out);
    if (c->session != NULL && c->session_id == 0) {
        session_info(c->session, &info);
        c->session_id = info.session;
    }
    while (c->out.bytes > 0 && c->down.len < room) {
        struct iovec iov[8];
        int n = outbox_iov(&c->out, iov, 8);
        size_t total = 0;
        for (int i = 0; i < n; i++) {
            buf_add(&c->down, iov[i].iov_base, iov[i].iov_len);
            total += iov[i].iov_len;
        }
        outbox_consume(&c->out, total);
    }
    c->blocked = c->out.bytes > 0;
    if (was_blocked && !c->blocked && c->session != NULL && !c->closing) {
        session_writable(c->session);
    }
}

static void end_session(struct mq_conn *c)
{
    struct session *s = c->session;
    c->session = NULL;
    session_destroy(s);
}

/* A session's end may end others. */
static void end_closing(struct mq_worker *w)
{
    bool any = true;
    while (any) {
        any = false;
        for (size_t i = 0; i < w->conn_n; i++) {
            struct mq_conn *c = w->conns[i];
            if (c->closing && c->session != NULL) {
                write_some(c, SIZE_MAX);
                end_session(c);
                any = true;
            }
        }
    }
}

void mq_wake(const struct mq_conn *c)
{
    if (c->node != NULL) {
        sim_wake(c->node->node, c->worker->host.worker + 1);
    }
}

void mq_accept(struct mq_node *n, struct mq_conn *c)
{
    struct mq_worker *w = &n->workers[c->token % MQ_WORKERS];
    w->conns =
        mem_grow(w->conns, &w->conn_cap, w->conn_n + 1, sizeof(*w->conns));
    w->conns[w->conn_n++] = c;
    c->node = n;
    c->worker = w;
    outbox_init(&c->out, &w->host.pool);
    const struct session_peer peer = {
        .connection = c,
        .conn = EXCHANGE_CONN(w->host.worker, c->token),
        .out = &c->out,
        .listener_name = mq_listener(&mq_roles[c->client]),
        .address = "127.0.0.1",
        .port = 50000};
    c->session = session_create(&w->host, &peer);
    mq_wake(c);
}

/* ---- a turn */

static void on_item(void *ctx, struct inbox_item *item)
{
    struct mq_worker *w = ctx;
    if (w->ended) {
        exchange_free(item);
    } else if (item->type == EXCHANGE_MESH) {
        struct exchange_mesh *m = (struct exchange_mesh *)(void *)item;
        mesh_accept(w->host.mesh, m);
        m->channel.fd = -1;
        exchange_free(item);
    } else {
        session_host_receive(&w->host, item);
    }
}

static void forget_closed(struct mq_worker *w)
{
    size_t kept = 0;
    for (size_t i = 0; i < w->conn_n; i++) {
        struct mq_conn *c = w->conns[i];
        if (c->session != NULL) {
            w->conns[kept++] = c;
        } else {
            write_some(c, SIZE_MAX);
            outbox_close(&c->out);
        }
    }
    w->conn_n = kept;
}

static void read_sockets(struct mq_worker *w)
{
    sim_loop();
    for (size_t i = 0; i < w->conn_n; i++) {
        read_some(w->conns[i], sim_current);
    }
}

static bool may_be_late(const struct sim *s)
{
    return s->opt.machine->has_late_workers && !s->calm;
}

static void oversleep(struct mq_worker *w)
{
    struct sim *s = sim_current;
    w->asleep_until = s->now + 1 + sim_below(s, 20 * SIM_MS);
    sim_wake(s->running, s->thread);
}

/* The time for the inbox can end after any item. */
static void take_items(struct mq_worker *w)
{
    if (!may_be_late(sim_current)) {
        (void)inbox_drain(w->inbox);
        return;
    }
    while (sim_inbox_step(w->inbox)) {
        if (sim_below(sim_current, 3) == 0) {
            oversleep(w);
            return;
        }
    }
}

static void gather(struct mq_worker *w)
{
    w->host.now_ms = clock_boot_ms();
    if (w->asleep_until != 0) {
        w->asleep_until = 0;
        read_sockets(w);
    }
    take_items(w);
    read_sockets(w);
}

/* Meanwhile, input can arrive that was sent after the items in its inbox. */
static bool wakes_late(struct mq_worker *w)
{
    struct sim *s = sim_current;
    if (w->stopped_until != 0) {
        return false; /* it is in the midst of a turn */
    }
    if (may_be_late(s) && w->asleep_until == 0 && sim_below(s, 8) == 0) {
        oversleep(w);
    }
    if (s->now >= w->asleep_until) {
        return false;
    }
    sim_wake_at(s->running, s->thread, w->asleep_until);
    return true;
}

/* Once in a while other threads run before it tells anybody what came of it. */
static bool is_stopped(struct mq_worker *w)
{
    struct sim *s = sim_current;
    if (w->stopped_until == 0) {
        gather(w);
        if (!s->calm && sim_below(s, 8) == 0) {
            w->stopped_until = s->now + 1 + sim_below(s, 5 * SIM_MS);
        }
    }
    if (s->now < w->stopped_until) {
        sim_wake_at(s->running, s->thread, w->stopped_until);
        return true;
    }
    w->stopped_until = 0;
    return false;
}

void mq_worker_turn(struct mq_worker *w)
{
    if (wakes_late(w) || is_stopped(w)) {
        return;
    }
    end_closing(w);
    session_host_flush(&w->host);
    if (w->host.acks_due_ms > w->host.now_ms) {
        struct sim *s = sim_current;
        uint64_t wait_ms = w->host.acks_due_ms - w->host.now_ms;
        sim_wake_at(s->running, s->thread, s->now + wait_ms * SIM_MS);
    }
    if (w->host.jobs_due_ms > w->host.now_ms) {
        struct sim *s = sim_current;
        uint64_t wait_ms = w->host.jobs_due_ms - w->host.now_ms;
        sim_wake_at(s->running, s->thread, s->now + wait_ms * SIM_MS);
    }
    if (w->host.pausing) {
        struct sim *s = sim_current;
        sim_wake_at(s->running, s->thread,
                    s->now + SESSION_PAUSE_CHECK_MS * SIM_MS);
    }
    mesh_flush(w->host.mesh);
    for (size_t i = 0; i < w->conn_n; i++) {
        write_some(w->conns[i], SOCKET_BYTES);
    }
    forget_closed(w);
    pauses_check(w);
    if (session_host_has_work(&w->host)) {
        sim_wake(sim_current->running, sim_current->thread);
    }
}

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
    struct mq_worker *w = arg;
    session_host_tick(&w->host);
}

/* ---- the mesh */

static void on_unreachable(void *ctx, uint64_t node, uint64_t incarnation)
{
    struct session_host *h = ctx;
    struct exchange_node *x = mem_zalloc(1, sizeof(*x));
    x->item.type = EXCHANGE_LINK_DOWN;
    x->node = node;
    x->incarnation = incarnation;
    inbox_post(h->cluster, &x->item);
}

/* The other side knows who dials. */
static void *hello_begin(void *ctx, uint64_t to_node, uint32_t worker)
{
    return ctx;
}

static int hello_step(void *hello, struct buf *in, struct buf *out)
{
    return 1;
}

static void hello_end(void *hello)
{
}

static struct mesh *new_mesh(struct session_host *h)
{
    size_t bytes_max = sim_current->opt.machine->mesh_bytes_max;
    const struct mesh_options opt = {
        .worker = h->worker,
        .link_bytes_max = bytes_max != 0 ? bytes_max : MESH_BYTES,
        .unreachable_ms = UNREACHABLE_MS,
        .dialer = {.begin = hello_begin,
                   .step = hello_step,
                   .end = hello_end,
                   .ctx = h},
        .events = {.received = session_mesh_received,
                   .acked = session_mesh_acked,
                   .lost = session_mesh_lost,
                   .room = session_mesh_room,
                   .lag = session_mesh_lag,
                   .timed_out = on_unreachable,
                   .ctx = h}};
    return mesh_create(&opt);
}

/* ---- life */

void mq_worker_open(struct mq_worker *w, struct mq_node *n, unsigned number)
{
    static const struct timeval second = {.tv_sec = 1};
    w->inbox = inbox_create(NULL, on_item, w);
    w->tick = event_new(NULL, -1, EV_PERSIST, on_tick, w);
    (void)event_add(w->tick, &second);
    struct session_host *h = &w->host;
    *h = (struct session_host){
        .worker = number,
        .workers = MQ_WORKERS,
        .cluster = replica_inbox(n->replica),
        .ack_delay_ms = SESSION_ACK_DELAY_MS,
        .limits = limits,
        .listeners = &listener,
        .access = access,
        .lease = replica_lease(n->replica),
        .paused = cluster_paused(replica_cluster(n->replica)),
        .time_offset = replica_time_offset(n->replica),
        .retained_count = replica_retained(n->replica),
        .now_ms = clock_boot_ms(),
        .close = on_close,
        .drain = on_drain,
        .hold = on_hold,
        .resume = on_resume,
    };
    static const enum session_owner owners[] = {
        SESSION_OWNER_ANY, SESSION_OWNER_USER, SESSION_OWNER_CHECKED};
    h->limits.session_owner = (uint8_t)owners[sim_node_id(n->node) % 3];
    h->router = router_create(number, 0);
    outbox_pool_init(&h->pool, 1 << 16);
    rand_seed(&h->rand, rand_u64(&sim_current->random));
    h->mesh = new_mesh(h);
    session_host_init(h);
    sim_rest();
}

void mq_worker_stop(struct mq_worker *w)
{
    for (size_t i = 0; i < w->conn_n; i++) {
        end_session(w->conns[i]);
        outbox_close(&w->conns[i]->out);
    }
    w->ended = true;
}

void mq_worker_close(struct mq_worker *w)
{
    inbox_destroy(w->inbox);
    session_host_close(&w->host);
    mesh_destroy(w->host.mesh);
    router_destroy(w->host.router);
    outbox_pool_close(&w->host.pool);
    event_free(w->tick);
    mem_free(w->conns);
}
