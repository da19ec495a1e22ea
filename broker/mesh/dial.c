/* Connects a mesh link. If the peer has a name, the name's address is
 * preferred. But a name server may be slow, fail, or give an old address. Until
 * the name has led to a connection, the address of the peer's cluster link is
 * therefore dialled too. So are the name's further addresses, while the earlier
 * ones are silent. */
#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/net/linked_hosts.h"
#include "base/net/resolver.h"
#include "broker/mesh/private.h"

#include <assert.h>
#include <errno.h>
#include <event2/util.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define BACKOFF_MIN_MS 20u
#define BACKOFF_MAX_MS 500u
#define HOST_MAX       64u
/* After so long without a connection to the name's address, the cluster link's
 * is dialled. If the name fails, it is tried again after the same time while
 * that attempt lasts. */
#define LOOKUP_PATIENCE_MS 100U
/* After so long without a connection, the name's next address is dialled too
 * (RFC 8305's connection attempt delay). */
#define NEXT_ADDRESS_MS 250U

static bool dial_linked_host(struct mesh_link *l);
static void resolve(struct mesh_link *l);
static void set_timer(struct mesh_link *l, unsigned ms);

/* Once until the link is up. */
static void complain(struct mesh_link *l, const char *what)
{
    if (!l->complained) {
        l->complained = true;
        log_warning(
            "mesh",
            "link down worker=%u peer_node=%llu address=%s reason=\"%s\"",
            l->mesh->opt.worker, (unsigned long long)l->node,
            LOG_TEXT(l->address, strlen(l->address)), what);
    }
}

static bool awaits_name(const struct mesh_link *l)
{
    return l->lookup != NULL || l->named.pending != 0;
}

static void on_retry(evutil_socket_t fd, short what, void *arg)
{
    struct mesh_link *l = arg;
    if (l->state == MESH_LINK_WAITING) {
        mesh_dial(l);
    } else if (l->state == MESH_LINK_RESOLVING) {
        if (!dial_linked_host(l)) {
            set_timer(l, LOOKUP_PATIENCE_MS);
        }
    } else if (l->state <= MESH_LINK_HELLO && !awaits_name(l) &&
               !(l->mesh->misled[l->node] && l->is_answered)) {
        resolve(l); /* the cluster link's address has not worked so far */
    }
}

static void set_timer(struct mesh_link *l, unsigned ms)
{
    if (l->retry == NULL) {
        l->retry = event_new(l->mesh->opt.base, -1, 0, on_retry, l);
    }
    struct timeval wait = clock_timeval(ms);
    if (l->retry == NULL || event_add(l->retry, &wait) != 0) {
        fatal("mesh", "cannot add an event to the event base");
    }
}

static void hang_up(struct mesh_link *l)
{
    mesh_wire_close(&l->wire);
    if (l->hello != NULL) {
        l->mesh->opt.dialer.end(l->hello);
        l->hello = NULL;
    }
    l->is_at_name = false;
    l->is_answered = false;
    l->next = l->first; /* all of it, on the next connection */
}

static int take_named_socket(struct mesh_named *n, unsigned index)
{
    int fd = event_get_fd(n->connects[index]);
    event_free(n->connects[index]);
    n->connects[index] = NULL;
    n->pending--;
    return fd;
}

static void end_lookup(struct mesh_link *l)
{
    endpoint_lookup_cancel(l->lookup);
    l->lookup = NULL;
    struct mesh_named *n = &l->named;
    for (unsigned i = 0; i < ENDPOINTS_MAX; i++) {
        if (n->connects[i] != NULL) {
            (void)close(take_named_socket(n, i)); /* never used */
        }
    }
    if (n->next != NULL) {
        event_free(n->next);
        n->next = NULL;
    }
}

static void give_up(struct mesh_link *l)
{
    hang_up(l);
    end_lookup(l);
}

void mesh_dial_close(struct mesh_link *l)
{
    give_up(l);
    if (l->retry != NULL) {
        event_free(l->retry);
        l->retry = NULL;
    }
}

void mesh_dial_again(struct mesh_link *l)
{
    if (l->state > MESH_LINK_RESOLVING && l->state <= MESH_LINK_HELLO) {
        l->mesh->misled[l->node] = l->is_at_name;
    }
    if (awaits_name(l) && l->state > MESH_LINK_RESOLVING &&
        clock_boot_ms() - l->began_ms < l->mesh->opt.unreachable_ms) {
        hang_up(l); /* the name's address may still come, and work */
        l->state = MESH_LINK_RESOLVING;
        set_timer(l, LOOKUP_PATIENCE_MS);
        return;
    }
    if (l->state == MESH_LINK_UP) {
        complain(l, "connection lost");
        l->complained = false;
    }
    give_up(l);
    l->state = MESH_LINK_WAITING;
    l->backoff_ms = l->backoff_ms == 0 ? BACKOFF_MIN_MS : l->backoff_ms * 2;
    if (l->backoff_ms > BACKOFF_MAX_MS) {
        l->backoff_ms = BACKOFF_MAX_MS;
    }
    set_timer(l, l->backoff_ms);
}

/* A handshake takes up to five round trips. With a distant peer, that is longer
 * than the limit for silence, so each step gets the whole limit. */
static void note_progress(struct mesh_link *l)
{
    l->handshake_ms = clock_boot_ms() - l->began_ms;
}

/* ---- hello */

static void step(struct mesh_link *l)
{
    struct mesh_wire *w = &l->wire;
    int rc = l->mesh->opt.dialer.step(l->hello, &w->in, &w->out);
    if (rc < 0) {
        complain(l, "the peer rejected the handshake");
        mesh_dial_again(l);
        return;
    }
    note_progress(l);
    if (rc == 0) {
        mesh_link_flush(l);
        return;
    }
    l->mesh->opt.dialer.end(l->hello);
    l->hello = NULL;
    end_lookup(l);
    if (l->is_at_name) {
        l->mesh->turns[l->node]--; /* this address again next time */
        l->mesh->misled[l->node] = false;
        l->mesh->overtook[l->node] = false;
    }
    mesh_link_start(l);
}

/* ---- connecting */

/* The peer is to prove which node it is, before anything is said to it. */
static void secure(struct mesh_link *l)
{
    const struct mesh_dialer *d = &l->mesh->opt.dialer;
    int rc = mesh_wire_handshake(&l->wire);
    if (rc < 0) {
        complain(l, channel_why(&l->wire.channel));
        mesh_dial_again(l);
    }
    if (rc != 1) {
        return;
    }
    l->hello = d->begin(d->ctx, l->node, l->mesh->opt.worker);
    if (l->hello == NULL) {
        mesh_dial_again(l);
        return;
    }
    l->state = MESH_LINK_HELLO;
    step(l);
}

static bool is_connected(int fd)
{
    int cause = 0;
    socklen_t len = sizeof cause;
    return getsockopt(fd, SOL_SOCKET, SO_ERROR, &cause, &len) == 0 &&
           cause == 0;
}

static void connected(struct mesh_link *l)
{
    if (!is_connected(l->wire.channel.fd)) {
        mesh_dial_again(l);
        return;
    }
    l->state = MESH_LINK_SECURING;
    note_progress(l);
    secure(l);
}

static void on_writable(evutil_socket_t fd, short what, void *arg)
{
    struct mesh_link *l = arg;
    if (l->state == MESH_LINK_CONNECTING) {
        connected(l);
    } else {
        mesh_link_flush(l);
    }
}

static void on_readable(evutil_socket_t fd, short what, void *arg)
{
    struct mesh_link *l = arg;
    if (l->state == MESH_LINK_CONNECTING) {
        connected(l); /* a refusal is readable too */
        return;
    }
    l->is_answered = true;
    if (l->state == MESH_LINK_SECURING) {
        secure(l);
        return;
    }
    int rc = mesh_wire_read(&l->wire);
    if (rc < 0) {
        mesh_dial_again(l);
        return;
    }
    if (rc > 0 && l->state == MESH_LINK_HELLO) {
        step(l);
    }
    /* Behind the hello there may be frames already. */
    if (rc > 0 && l->state > MESH_LINK_HELLO) {
        mesh_link_readable(l);
    }
}

static void tune(int fd, unsigned dead_ms)
{
    int on = 1;
    /* Neither fails on a TCP socket. */
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    (void)setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &dead_ms,
                     sizeof dead_ms);
}

/* Returns a socket that is connecting, or -1. */
static int start_connect(const struct mesh_link *l, const struct sockaddr *to,
                         socklen_t len)
{
    int fd =
        socket(to->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -1;
    }
    tune(fd, l->mesh->opt.unreachable_ms);
    if (connect(fd, to, len) != 0 && errno != EINPROGRESS) {
        (void)close(fd); /* never used */
        return -1;
    }
    return fd;
}

static void open_wire(struct mesh_link *l, int fd)
{
    l->state = MESH_LINK_CONNECTING;
    if (fd < 0) {
        mesh_dial_again(l);
        return;
    }
    struct mesh_wire_events events = {
        .readable = on_readable, .writable = on_writable, .arg = l};
    struct channel channel = channel_dial(fd, l->mesh->opt.tls, l->node);
    mesh_wire_open(&l->wire, l->mesh->opt.base, &channel, true, &events);
}

/* ---- the address: "host:port", "[ipv6]:port" */

static bool split(const char *text, char host[HOST_MAX], const char **port)
{
    const char *colon = strrchr(text, ':');
    size_t len = colon == NULL ? 0 : (size_t)(colon - text);
    if (len == 0 || len >= HOST_MAX || colon[1] == '\0') {
        return false;
    }
    if (text[0] == '[' && text[len - 1] == ']' && len > 2) {
        text++;
        len -= 2;
    }
    memcpy(host, text, len);
    host[len] = '\0';
    *port = colon + 1;
    return true;
}

static bool is_dialled(const struct mesh_named *n, const struct endpoint *to)
{
    for (unsigned i = 0; i < n->dialled; i++) {
        const struct endpoint *e = &n->all.v[(n->first + i) % n->all.count];
        if (e->len == to->len && memcmp(&e->addr, &to->addr, e->len) == 0) {
            return true;
        }
    }
    return false;
}

/* Returns false if the cluster link to that node is down, or if this attempt
 * has dialled the same address by name. */
static bool dial_linked_host(struct mesh_link *l)
{
    struct endpoint to;
    if (!linked_host_get(l->node, l->port, &to) || is_dialled(&l->named, &to)) {
        return false;
    }
    open_wire(l, start_connect(l, (const struct sockaddr *)&to.addr, to.len));
    return true;
}

static void name_failed(struct mesh_link *l)
{
    set_timer(l, LOOKUP_PATIENCE_MS);
    if (l->state == MESH_LINK_RESOLVING && !dial_linked_host(l)) {
        mesh_dial_again(l);
    }
}

static void on_named_connect(evutil_socket_t fd, short what, void *arg)
{
    struct mesh_link *l = arg;
    struct mesh_named *n = &l->named;
    assert(l->state >= MESH_LINK_RESOLVING && l->state <= MESH_LINK_HELLO);
    unsigned index = 0;
    while (n->connects[index] == NULL ||
           event_get_fd(n->connects[index]) != fd) {
        index++;
        assert(index < n->all.count);
    }
    (void)take_named_socket(n, index); /* that is `fd` */
    if (!is_connected(fd)) {
        (void)close(fd); /* never used */
        if (n->pending == 0) {
            end_lookup(l);
            name_failed(l);
        }
        return;
    }
    l->mesh->turns[l->node] = index + 1;
    l->mesh->overtook[l->node] = index != n->first;
    end_lookup(l);
    (void)event_del(l->retry); /* fails only without a base */
    hang_up(l); /* the cluster link's address may lead to a silent host */
    l->is_at_name = true;
    open_wire(l, fd);
}

static void dial_named(struct mesh_link *l)
{
    struct mesh_named *n = &l->named;
    unsigned index = (n->first + n->dialled++) % (unsigned)n->all.count;
    l->mesh->turns[l->node] = index + 1;
    const struct endpoint *to = &n->all.v[index];
    int fd = start_connect(l, (const struct sockaddr *)&to->addr, to->len);
    if (fd < 0) {
        return;
    }
    struct event *e =
        event_new(l->mesh->opt.base, fd, EV_WRITE, on_named_connect, l);
    if (e == NULL || event_add(e, NULL) != 0) {
        fatal("mesh", "cannot add an event to the event base");
    }
    n->connects[index] = e;
    n->pending++;
}

static void on_next_address(evutil_socket_t fd, short what, void *arg)
{
    struct mesh_link *l = arg;
    if (l->named.dialled < l->named.all.count) {
        dial_named(l);
    }
}

static void on_resolved(void *ctx, int rc, const struct endpoint *to)
{
    struct mesh_link *l = ctx;
    struct mesh *m = l->mesh;
    struct mesh_named *n = &l->named;
    n->all = *endpoint_lookup_addresses(l->lookup);
    n->dialled = 0;
    end_lookup(l);
    assert(l->state >= MESH_LINK_RESOLVING && l->state <= MESH_LINK_HELLO);
    if (rc != 0) {
        complain(l, "cannot be resolved");
        name_failed(l);
        return;
    }
    bool alone = m->overtook[l->node] || n->all.count == 1;
    m->overtook[l->node] = false;
    n->first = m->turns[l->node] % (unsigned)n->all.count;
    dial_named(l);
    if (n->pending == 0) {
        name_failed(l);
    } else if (!alone) {
        struct timeval period = clock_timeval(NEXT_ADDRESS_MS);
        n->next = event_new(m->opt.base, -1, EV_PERSIST, on_next_address, l);
        if (n->next == NULL || event_add(n->next, &period) != 0) {
            fatal("mesh", "cannot add an event to the event base");
        }
    }
}

static void resolve(struct mesh_link *l)
{
    l->lookup =
        endpoint_lookup_start(l->mesh->opt.base, l->address, 0, on_resolved, l);
    if (l->lookup == NULL) {
        complain(l, strerror(errno));
        mesh_dial_again(l);
        return;
    }
    set_timer(l, LOOKUP_PATIENCE_MS);
}

void mesh_dial(struct mesh_link *l)
{
    l->began_ms = clock_boot_ms();
    l->handshake_ms = 0;
    l->named.dialled = 0;
    l->state = MESH_LINK_RESOLVING;
    char host[HOST_MAX];
    const char *port = NULL;
    if (!split(l->address, host, &port)) {
        complain(l, "invalid address");
        mesh_dial_again(l);
        return;
    }
    struct evutil_addrinfo hints = {.ai_family = AF_UNSPEC,
                                    .ai_socktype = SOCK_STREAM,
                                    .ai_flags = EVUTIL_AI_NUMERICHOST |
                                                EVUTIL_AI_NUMERICSERV};
    struct evutil_addrinfo *found = NULL;
    if (evutil_getaddrinfo(host, port, &hints, &found) == 0) {
        open_wire(l, start_connect(l, found->ai_addr, found->ai_addrlen));
        evutil_freeaddrinfo(found);
        return;
    }
    l->port = (uint16_t)strtoul(port, NULL, 10);
    if (!l->mesh->misled[l->node] || !dial_linked_host(l)) {
        resolve(l);
    } else if (l->state == MESH_LINK_CONNECTING) {
        set_timer(l, BACKOFF_MAX_MS);
    }
}
