/* Connections between the workers of nodes: sockets whose bytes come late, but
 * all and in order. Takes the place of the system's sockets, of names, and of
 * base/tls/channel.c. */
#include "tests/sim/sim_world.h"

#include "base/mem.h"

#include <errno.h>
#include <event2/event.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <sys/socket.h>

/* They are made in pairs: the dialler's, and the one it may come to. */
struct sim_socket {
    uint64_t node; /* 0: nobody has it yet */
    unsigned thread;
    bool connected, closed;
    bool ended;         /* nothing comes any more */
    struct buf way, in; /* bytes on their way, and there */
};

static struct sim_socket *of_fd(int fd)
{
    return &sim_current->sockets[fd - SIM_FD];
}

static int other_end(int fd)
{
    return SIM_FD + ((fd - SIM_FD) ^ 1);
}

static void wake_owner(const struct sim_socket *k)
{
    struct sim_node *n = &sim_current->nodes[k->node];
    if (k->node != 0 && n->alive) {
        sim_wake(n, k->thread);
    }
}

/* ---- the system */

int socket(int domain, int type, int protocol)
{
    struct sim *s = sim_current;
    s->sockets = mem_grow(s->sockets, &s->sockets_cap, s->sockets_n + 2,
                          sizeof(*s->sockets));
    struct sim_socket *k = &s->sockets[s->sockets_n];
    k[0] = (struct sim_socket){.node = s->running->id, .thread = s->thread};
    k[1] = (struct sim_socket){0};
    s->sockets_n += 2;
    return SIM_FD + (int)s->sockets_n - 2;
}

int connect(int fd, __CONST_SOCKADDR_ARG address, socklen_t len)
{
    struct sim *s = sim_current;
    const struct sockaddr_in *in = (const void *)address.__sockaddr__;
    sim_schedule(s, 100 + sim_below(s, s->delay_max),
                 (struct sim_event){.kind = SIM_DIAL,
                                    .node = in->sin_port,
                                    .peer = s->running->id,
                                    .a = (uint64_t)fd});
    errno = EINPROGRESS;
    return -1;
}

int getsockopt(int fd, int level, int name, void *value, socklen_t *len)
{
    *(int *)value = of_fd(fd)->connected ? 0 : ECONNREFUSED;
    return 0;
}

int setsockopt(int fd, int level, int name, const void *value, socklen_t len)
{
    return 0;
}

/* The name of a node ends in its number. */
int getaddrinfo(const char *host, const char *port,
                const struct addrinfo *hints, struct addrinfo **out)
{
    struct {
        struct addrinfo info;
        struct sockaddr_in address;
    } *found = mem_zalloc(1, sizeof(*found));
    found->address.sin_port =
        (in_port_t)strtoul(host + strcspn(host, "0123456789"), NULL, 10);
    found->info.ai_addr = (struct sockaddr *)(void *)&found->address;
    found->info.ai_addrlen = sizeof(found->address);
    *out = &found->info;
    return 0;
}

void freeaddrinfo(struct addrinfo *found)
{
    mem_free(found);
}

/* ---- the network */

/* A way that is cut delays: nobody gives up a connection so soon. */
static bool is_cut(const struct sim *s, uint64_t from, uint64_t to)
{
    return s->links[from][to].cut;
}

static void carry(uint64_t from, int to_fd, uint64_t bytes)
{
    struct sim *s = sim_current;
    uint64_t max_us = s->mesh_delay_max != 0 ? s->mesh_delay_max : s->delay_max;
    sim_schedule(s, 50 + sim_below(s, max_us),
                 (struct sim_event){.kind = SIM_BYTES,
                                    .node = of_fd(to_fd)->node,
                                    .peer = from,
                                    .life = bytes,
                                    .a = (uint64_t)to_fd});
}

void sim_socket_dialled(struct sim_node *n, const struct sim_event *e)
{
    struct sim *s = n->sim;
    int fd = (int)e->a;
    struct sim_socket *dialler = of_fd(fd);
    struct sim_node *from = &s->nodes[e->peer];
    if (dialler->closed || is_cut(s, e->peer, n->id) ||
        is_cut(s, n->id, e->peer)) {
        return;
    }
    dialler->connected = true;
    *of_fd(other_end(fd)) =
        (struct sim_socket){.node = n->id, .connected = true};
    wake_owner(dialler);
    struct channel channel = {.fd = other_end(fd)};
    n->events->mesh_accept(n->events_ctx, &channel, e->peer, from->incarnation,
                           dialler->thread - 1, (struct bytes){0});
}

/* 0 bytes: the end. */
void sim_socket_arrived(struct sim *s, const struct sim_event *e)
{
    struct sim_socket *k = of_fd((int)e->a);
    if (k->closed || k->ended) {
        return;
    }
    bool waits = e->life == 0 && k->way.len > 0;
    if (is_cut(s, e->peer, e->node) || waits) {
        sim_schedule(s, 10 * SIM_MS, *e);
        return;
    }
    if (e->life == 0) {
        k->ended = true;
    } else {
        buf_add(&k->in, k->way.data, e->life);
        buf_consume(&k->way, e->life);
    }
    wake_owner(k);
}

void sim_sockets_reset(struct sim *s, uint64_t a, uint64_t b)
{
    for (size_t i = 0; i < s->sockets_n; i += 2) {
        struct sim_socket *k = &s->sockets[i];
        bool between = (k[0].node == a && k[1].node == b) ||
                       (k[0].node == b && k[1].node == a);
        for (int end = 0; between && end < 2; end++) {
            if (!k[end].closed) {
                buf_clear(&k[end].way);
                k[end].ended = true;
                wake_owner(&k[end]);
            }
        }
    }
}

short sim_socket_ready(int fd, unsigned thread)
{
    struct sim_socket *k = of_fd(fd);
    k->thread = thread;
    return (short)((k->in.len > 0 || k->ended ? EV_READ : 0) |
                   (k->connected ? EV_WRITE : 0));
}

void sim_sockets_close(struct sim *s)
{
    for (size_t i = 0; i < s->sockets_n; i++) {
        buf_close(&s->sockets[i].way);
        buf_close(&s->sockets[i].in);
    }
    mem_free(s->sockets);
}

/* ---- channels */

struct channel_context *channel_context_ref(struct channel_context *c)
{
    return c;
}

void channel_context_unref(struct channel_context *c)
{
}

struct channel channel_dial(int fd, struct channel_context *c, uint64_t node)
{
    return (struct channel){.fd = fd};
}

void channel_close(struct channel *ch)
{
    if (ch->fd < 0) {
        return;
    }
    struct sim_socket *k = of_fd(ch->fd);
    k->closed = true;
    buf_close(&k->way);
    buf_close(&k->in);
    if (k->connected) {
        carry(k->node, other_end(ch->fd), 0);
    }
    ch->fd = -1;
}

int channel_handshake(struct channel *ch)
{
    return 1;
}

ssize_t channel_recv(struct channel *ch, void *to, size_t size)
{
    struct sim_socket *k = of_fd(ch->fd);
    if (k->in.len == 0) {
        errno = EAGAIN;
        return k->ended ? 0 : -1;
    }
    size_t n = size < k->in.len ? size : k->in.len;
    memcpy(to, k->in.data, n);
    buf_consume(&k->in, n);
    return (ssize_t)n;
}

ssize_t channel_send(struct channel *ch, const void *from, size_t size)
{
    struct sim_socket *k = of_fd(ch->fd);
    struct sim_socket *peer = of_fd(other_end(ch->fd));
    if (k->ended || peer->closed) {
        errno = EPIPE;
        return -1;
    }
    buf_add(&peer->way, from, size);
    carry(k->node, other_end(ch->fd), size);
    return (ssize_t)size;
}

bool channel_more(const struct channel *ch)
{
    return false;
}

const char *channel_why(const struct channel *ch)
{
    return "";
}
