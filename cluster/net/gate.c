#include "cluster/net/gate.h"

#include "base/clock.h"
#include "base/counter.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/list.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/sched/background.h"
#include "base/thread.h"
#include "cluster/common/message.h"

#include <assert.h>
#include <errno.h>
#include <event2/event.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define GATE_PAUSE_MS     200u
#define GATE_LOG_PAUSE_MS 10000u
#define ACCEPTS_PER_TURN  64

struct gate {
    struct gate_options opt;
    struct thread *thread;
    struct event_base *base;
    struct inbox *inbox; /* enum gate_order */
    int fd;
    struct event *event, *resume;
    struct list guests; /* oldest first */
    size_t guest_count;
    uint64_t log_next_ms; /* at most one refusal is logged until then */
    struct background background;
};

enum gate_order { GATE_TLS, GATE_STOP };

struct gate_item {
    struct inbox_item item;
    struct channel_context *tls; /* a reference */
};

struct guest {
    struct list link;
    struct gate *gate;
    struct channel channel;
    uint64_t address; /* hash, without the port */
    struct event *readable, *late;
    struct hello_guest *hello; /* NULL: the handshake is not done */
    struct buf in;
};

/* ---- refusals */

static const char *peer_name(int fd, char *out, size_t size)
{
    struct sockaddr_storage addr;
    socklen_t len = sizeof addr;
    char host[64];
    char port[16];
    if (getpeername(fd, (struct sockaddr *)&addr, &len) != 0 ||
        getnameinfo((struct sockaddr *)&addr, len, host, sizeof host, port,
                    sizeof port, NI_NUMERICHOST | NI_NUMERICSERV) != 0) {
        return "unknown";
    }
    (void)snprintf(out, size, "%s:%s", host, port); /* cut is harmless */
    return out;
}

/* Everybody who reaches the port can make us log: one line per interval. */
static bool may_log(struct gate *g)
{
    uint64_t now = clock_mono_ms();
    if (now < g->log_next_ms) {
        return false;
    }
    g->log_next_ms = now + GATE_LOG_PAUSE_MS;
    return true;
}

static void guest_free(struct guest *u)
{
    list_remove(&u->link);
    u->gate->guest_count--;
    event_free(u->readable);
    event_free(u->late);
    channel_close(&u->channel);
    hello_guest_destroy(u->hello);
    buf_close(&u->in);
    mem_free(u);
}

static void guest_refuse(struct guest *u, const char *why)
{
    char name[96];
    if (may_log(u->gate)) {
        log_warning("cluster",
                    "rejected a peer connection address=%s reason=\"%s\"",
                    peer_name(u->channel.fd, name, sizeof name), why);
    }
    guest_free(u);
}

static void on_late(evutil_socket_t fd, short what, void *ctx)
{
    counter_add(COUNTER_CLUSTER_REFUSED_TIMEOUT, 1);
    guest_refuse(ctx, "peer handshake timed out");
}

/* ---- handshake, hello */

static void guest_pass(struct guest *u, const struct hello_intro *intro)
{
    struct gate_arrival *a = mem_zalloc(1, sizeof *a);
    a->item.type = CLUSTER_ARRIVED;
    a->channel = u->channel;
    a->intro = *intro;
    a->rest = u->in;
    struct inbox *to = u->gate->opt.arrived;
    u->channel = (struct channel){.fd = -1};
    u->in = (struct buf){0};
    guest_free(u); /* its events first: another thread may close the socket */
    inbox_post(to, &a->item);
}

/* A fresh socket takes these few bytes at once, or is not worth waiting for. */
static bool send_all(struct channel *ch, struct bytes b)
{
    ssize_t n = 0;
    while (b.len > 0 && (n = channel_send(ch, b.p, b.len)) < 0) {
        if (errno != EINTR) {
            return false;
        }
    }
    return n == (ssize_t)b.len;
}

/* All return whether the guest is still there. */
static bool guest_step(struct guest *u)
{
    struct buf out = {0};
    struct hello_intro intro = {0};
    int rc = hello_guest_step(u->hello, &u->in, &out, &intro);
    bool sent = send_all(&u->channel, buf_bytes(&out));
    buf_close(&out);
    if (rc < 0) {
        enum hello_refusal r = hello_guest_refusal(u->hello);
        counter_add(r == HELLO_OTHER_CERTIFICATE
                        ? COUNTER_CLUSTER_REFUSED_NODE
                        : COUNTER_CLUSTER_REFUSED_HELLO,
                    1);
        guest_refuse(u, hello_refusal_text(r));
    } else if (!sent) {
        guest_free(u);
    } else if (rc == 1) {
        guest_pass(u, &intro);
    }
    return rc == 0 && sent;
}

/* No byte is taken for one of ours before the peer has proved itself. */
static bool guest_secure(struct guest *u)
{
    int rc = channel_handshake(&u->channel);
    if (rc == ERR_CLOSED) {
        guest_free(u);
    } else if (rc < 0) {
        guest_refuse(u, channel_why(&u->channel));
    } else if (rc == 1) {
        const struct gate_options *opt = &u->gate->opt;
        u->hello = hello_guest_create(opt->self, atomic_load(opt->incarnation),
                                      channel_nodes(&u->channel));
    }
    return rc == 1;
}

static bool guest_read(struct guest *u)
{
    /* A frame is at most WIRE_HELLO_MAX bytes: the step always makes room. */
    assert(u->in.len < GATE_INPUT_MAX);
    size_t room = GATE_INPUT_MAX - u->in.len;
    ssize_t n = channel_recv(&u->channel, buf_reserve(&u->in, room), room);
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
        return false;
    }
    if (n <= 0) {
        guest_free(u);
        return false;
    }
    u->in.len += (size_t)n;
    return guest_step(u);
}

static void on_guest(evutil_socket_t fd, short what, void *ctx)
{
    struct guest *u = ctx;
    struct background *background = &u->gate->background; /* u may be freed */
    background_begin_job(background);
    if (u->hello != NULL || guest_secure(u)) {
        while (guest_read(u) && channel_more(&u->channel)) {
        }
    }
    background_end_job(background);
}

/* ---- who comes */

static uint64_t address_hash(const struct sockaddr_storage *from)
{
    if (from->ss_family == AF_INET6) {
        struct sockaddr_in6 in6;
        memcpy(&in6, from, sizeof in6);
        return hash_stable(0, &in6.sin6_addr, 8); /* one network of one owner */
    }
    struct sockaddr_in in;
    memcpy(&in, from, sizeof in);
    return hash_stable(1, &in.sin_addr, sizeof in.sin_addr);
}

static size_t count_from(const struct gate *g, uint64_t address)
{
    size_t n = 0;
    LIST_FOREACH_LINK (it, &g->guests) {
        n += container_of(it, struct guest, link)->address == address;
    }
    return n;
}

/* One address that floods the port keeps the others' places free. */
static void drop_one(struct gate *g)
{
    struct guest *chosen = NULL;
    size_t most = 0;
    LIST_FOREACH_LINK (it, &g->guests) {
        struct guest *u = container_of(it, struct guest, link);
        size_t n = count_from(g, u->address);
        if (n > most) {
            most = n;
            chosen = u;
        }
    }
    counter_add(COUNTER_CLUSTER_REFUSED_CROWDED, 1);
    guest_free(chosen);
}

static struct event *new_event(struct gate *g, int fd, short what,
                               event_callback_fn fn, void *arg)
{
    struct event *e = event_new(g->base, fd, what, fn, arg);
    if (e == NULL) {
        fatal("cluster", "cannot create an event");
    }
    return e;
}

static void add_event(struct event *e, unsigned wait_ms)
{
    struct timeval wait = clock_timeval(wait_ms);
    if (event_add(e, wait_ms == 0 ? NULL : &wait) != 0) {
        fatal("cluster", "cannot add an event to the event base");
    }
}

static void guest_admit(struct gate *g, int fd,
                        const struct sockaddr_storage *from)
{
    if (g->guest_count == GATE_GUESTS_MAX) {
        drop_one(g);
    }
    endpoint_tune(fd, g->opt.dead_ms);
    struct guest *u = mem_zalloc(1, sizeof *u);
    u->gate = g;
    u->channel = channel_accept(fd, g->opt.tls);
    u->address = address_hash(from);
    u->readable = new_event(g, fd, EV_READ | EV_PERSIST, on_guest, u);
    u->late = new_event(g, -1, 0, on_late, u);
    add_event(u->readable, 0);
    add_event(u->late, HELLO_TIMEOUT_MS);
    list_init(&u->link);
    list_push_back(&g->guests, &u->link);
    g->guest_count++;
}

static void accept_guests(struct gate *g, int fd)
{
    for (int i = 0; i < ACCEPTS_PER_TURN; i++) {
        struct sockaddr_storage from = {0};
        socklen_t len = sizeof from;
        int peer = accept4(fd, (struct sockaddr *)&from, &len,
                           SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (peer >= 0) {
            guest_admit(g, peer, &from);
            continue;
        }
        if (errno == EAGAIN) {
            return;
        }
        if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS ||
            errno == ENOMEM) {
            if (may_log(g)) {
                log_warning("cluster", "cannot accept peers: %s",
                            strerror(errno));
            }
            event_del(g->event);
            add_event(g->resume, GATE_PAUSE_MS);
            return;
        }
        /* Others are that connection's own trouble (accept(2)). */
    }
}

static void on_connection(evutil_socket_t fd, short what, void *ctx)
{
    struct gate *g = ctx;
    background_begin_job(&g->background);
    accept_guests(g, fd);
    background_end_job(&g->background);
}

static void on_resume(evutil_socket_t fd, short what, void *ctx)
{
    struct gate *g = ctx;
    add_event(g->event, 0);
}

/* ---- the thread */

static void on_order(void *ctx, struct inbox_item *item)
{
    struct gate *g = ctx;
    struct gate_item *order = container_of(item, struct gate_item, item);
    if (item->type == GATE_TLS) {
        channel_context_unref(g->opt.tls);
        g->opt.tls = order->tls;
    } else {
        (void)event_base_loopbreak(g->base);
    }
    mem_free(order);
}

static void run(void *arg)
{
    struct gate *g = arg;
    background_init(&g->background);
    (void)event_base_dispatch(g->base);
    background_close(&g->background);
}

static void order(struct gate *g, enum gate_order type,
                  struct channel_context *tls)
{
    struct gate_item *o = mem_zalloc(1, sizeof *o);
    o->item.type = (int)type;
    o->tls = tls;
    inbox_post(g->inbox, &o->item);
}

/* ---- life */

void gate_arrival_free(struct gate_arrival *a)
{
    channel_close(&a->channel);
    buf_close(&a->rest);
    mem_free(a);
}

static int bind_listener(const struct gate_options *opt, char *error)
{
    struct endpoints at;
    int rc = endpoint_resolve(opt->listen, &at);
    if (rc != 0) {
        (void)snprintf(error, 256,
                       "cannot resolve the cluster listener address '%s': it "
                       "must be host:port",
                       opt->listen);
        return rc;
    }
    char tried[ENDPOINT_LIST_SIZE];
    const struct endpoint *local = endpoint_first_local(&at, tried);
    if (local == NULL) {
        (void)snprintf(error, 256,
                       "cannot listen on '%s': not an address of this host: %s",
                       opt->listen, tried);
        return ERR_IO;
    }
    if (opt->tls == NULL && opt->self->secrets.primary[0] == '\0' &&
        !endpoint_is_loopback(local)) {
        (void)snprintf(error, 256,
                       "the cluster listener '%s' is not on loopback: "
                       "configure certificates (cluster_certfile), or a secret "
                       "(cluster_secret_file) on a private network, or listen "
                       "on 127.0.0.1",
                       opt->listen);
        return ERR_DENIED;
    }
    int fd = endpoint_listen(local);
    if (fd < 0) {
        (void)snprintf(error, 256, "cannot listen on '%s': %s", opt->listen,
                       strerror(errno));
        return ERR_IO;
    }
    if (opt->tls == NULL && !endpoint_is_loopback(local)) {
        log_warning(
            "cluster",
            "cluster traffic on %s is not encrypted: see cluster_certfile",
            LOG_TEXT(opt->listen, strlen(opt->listen)));
    }
    return fd;
}

int gate_open(struct gate **out, const struct gate_options *opt, char *error)
{
    int fd = bind_listener(opt, error);
    if (fd < 0) {
        return fd;
    }
    struct gate *g = mem_zalloc(1, sizeof *g);
    g->opt = *opt;
    g->opt.tls = channel_context_ref(opt->tls);
    g->fd = fd;
    list_init(&g->guests);
    g->base = event_base_new();
    if (g->base == NULL) {
        fatal("cluster", "cannot create an event base");
    }
    g->inbox = inbox_create(g->base, on_order, g);
    g->event = new_event(g, fd, EV_READ | EV_PERSIST, on_connection, g);
    g->resume = new_event(g, -1, 0, on_resume, g);
    add_event(g->event, 0);
    g->thread = thread_start("gate", run, g);
    *out = g;
    return 0;
}

void gate_set_tls(struct gate *g, struct channel_context *tls)
{
    order(g, GATE_TLS, channel_context_ref(tls));
}

void gate_close(struct gate *g)
{
    if (g == NULL) {
        return;
    }
    order(g, GATE_STOP, NULL);
    thread_join(g->thread);
    while (!list_empty(&g->guests)) {
        guest_free(container_of(g->guests.next, struct guest, link));
    }
    inbox_destroy(g->inbox);
    event_free(g->event);
    event_free(g->resume);
    (void)close(g->fd);
    event_base_free(g->base);
    channel_context_unref(g->opt.tls);
    mem_free(g);
}
