#include "cluster/net/link.h"

#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/net/endpoint.h"
#include "base/net/linked_hosts.h"
#include "base/rand.h"
#include "cluster/common/types.h"
#include "cluster/net/link_host.h"
#include "cluster/net/link_private.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <event2/event.h>
#include <string.h>
#include <unistd.h>

#define LINK_SCRATCH_LEN (256u << 10)
/* Unsent bytes in the socket, which a control frame cannot overtake. */
#define LINK_UNSENT_BYTES (64u << 10)

struct links *links_create(const struct links_options *opt)
{
    assert(opt->dead_ms >= 4);
    struct links *l = mem_zalloc(1, sizeof *l);
    l->opt = *opt;
    l->opt.tls = channel_context_ref(opt->tls);
    l->origin = (struct hello_origin){.self = opt->self,
                                      .incarnation = opt->incarnation,
                                      .purpose = HELLO_CONTROL};
    uint64_t seed = 0;
    rand_secret(&seed, sizeof seed);
    rand_seed(&l->rand, seed);
    l->scratch = mem_alloc(LINK_SCRATCH_LEN);
    return l;
}

void links_set_tls(struct links *l, struct channel_context *tls)
{
    channel_context_unref(l->opt.tls);
    l->opt.tls = channel_context_ref(tls);
}

/* ---- one link's states */

/* Frees the connection, whatever there is of it. */
static void link_release(struct link *k)
{
    linked_host_clear(k->node);
    dialer_destroy(k->dialer);
    k->dialer = NULL;
    if (k->readable != NULL) {
        event_free(k->readable);
        event_free(k->writable);
        k->readable = NULL;
        k->writable = NULL;
    }
    channel_close(&k->channel);
    k->writing = false;
    k->broken = false;
    buf_close(&k->in);
    link_queue_close(&k->queue);
    k->state = LINK_IDLE;
    k->due = UINT64_MAX;
}

static bool dials_first(const struct link *k)
{
    return k->links->opt.self->id < k->node;
}

/* Sets when to dial next; with jitter, so that the nodes of a cluster that
 * starts at once do not dial in step. */
static void link_schedule(struct link *k)
{
    assert(k->state == LINK_IDLE);
    if (!k->member) {
        k->due = UINT64_MAX;
        return;
    }
    uint64_t wait =
        k->backoff_ms / 2 + rand_below(&k->links->rand, k->backoff_ms / 2 + 1);
    if (!dials_first(k)) {
        wait += LINK_YIELD_MS;
    }
    k->due = clock_mono_ms() + wait;
    k->backoff_ms *= 2;
    if (k->backoff_ms > LINK_BACKOFF_MAX_MS) {
        k->backoff_ms = LINK_BACKOFF_MAX_MS;
    }
}

static const char *dialed_address(const struct link *k)
{
    return k->dials_fallback ? k->fallback : k->address;
}

/* Reasons alternate: a host that is switched off gives both time-outs and
 * routing errors, and each address of a name may fail in its own way. */
static bool was_logged(const struct link *k, uint64_t reason)
{
    for (unsigned i = 0; i < k->logged && i < LINK_REASONS_MAX; i++) {
        if (k->reasons[i] == reason) {
            return true;
        }
    }
    return false;
}

/* The attempt to come up failed: each reason is logged once for each address.
 * The fallback gets an attempt of its own, because it must not win a race
 * against the member's address: it may be that of a replaced host. */
static void link_failed(struct link *k)
{
    const char *why = dialer_why(k->dialer);
    const char *address = dialed_address(k);
    uint64_t reason = hash_bytes(why, strlen(why)) + k->dials_fallback;
    if (!was_logged(k, reason)) {
        k->reasons[k->logged++ % LINK_REASONS_MAX] = reason;
        log_warning("cluster",
                    "cannot reach peer_node=%llu address=%s reason=\"%s\"",
                    (unsigned long long)k->node,
                    LOG_TEXT(address, strlen(address)), why);
    }
    k->dials_fallback = !k->dials_fallback && k->fallback[0] != '\0' &&
                        strcmp(k->fallback, k->address) != 0;
    link_release(k);
    link_schedule(k);
}

/* Ends a link that was up. */
static void link_down(struct link *k, const char *why)
{
    assert(k->state == LINK_UP);
    log_notice("cluster", "link down peer_node=%llu reason=\"%s\"",
               (unsigned long long)k->node, why);
    link_release(k);
    link_schedule(k);
    k->links->opt.events->down(k->links->opt.ctx, k->node);
}

static void link_came_up(struct link *k)
{
    k->state = LINK_UP;
    k->logged = 0;
    k->hint[0] = '\0';
    k->heard_ms = clock_mono_ms();
    k->spoke_ms = k->heard_ms;
    k->due = k->heard_ms + k->links->opt.dead_ms / 4;
    log_notice("cluster", "link up peer_node=%llu",
               (unsigned long long)k->node);
    endpoint_limit_unsent(k->channel.fd, LINK_UNSENT_BYTES);
    linked_host_set(k->node, k->channel.fd);
    link_announce(k);
    k->links->opt.events->up(k->links->opt.ctx, k->node);
}

/* ---- output */

/* Writes as much as the socket takes; false when the connection is gone. */
static bool link_write(struct link *k)
{
    uint64_t now_ms = clock_mono_ms();
    while (link_queue_is_ready(&k->queue)) {
        struct bytes next = link_queue_peek(&k->queue, now_ms);
        ssize_t n = channel_send(&k->channel, next.p, next.len);
        if (n < 0 && errno == EINTR) {
            continue;
        }
        if (n < 0 && errno == EAGAIN) {
            break;
        }
        if (n < 0) {
            return false;
        }
        link_queue_consume(&k->queue, (size_t)n);
        k->spoke_ms = now_ms;
    }
    bool all = !link_queue_is_ready(&k->queue);
    if (all == k->writing) {
        int rc = all ? event_del(k->writable) : event_add(k->writable, NULL);
        assert(rc == 0);
        k->writing = !all;
    }
    return true;
}

static void link_add(struct links *l, uint64_t node,
                     enum link_priority priority, enum wire_kind kind,
                     struct bytes head, struct bytes body)
{
    assert(node != 0 && node <= CLUSTER_NODES_MAX);
    struct link *k = l->link[node];
    if (k != NULL && k->state == LINK_UP && !k->broken &&
        !link_queue_add(&k->queue, priority, kind, head, body)) {
        k->broken = true; /* not here: the caller may be in mid-turn */
    }
}

void links_send(struct links *l, uint64_t node, enum wire_kind kind,
                struct bytes body)
{
    link_add(l, node, LINK_ORDERED, kind, (struct bytes){0}, body);
}

void links_send_numbered(struct links *l, uint64_t node, enum wire_kind kind,
                         uint64_t number, struct bytes body)
{
    uint64_t head = htobe64(number);
    link_add(l, node, LINK_ORDERED, kind, bytes_of(&head, sizeof head), body);
}

void links_send_control(struct links *l, uint64_t node, enum wire_kind kind,
                        struct bytes body)
{
    link_add(l, node, LINK_CONTROL, kind, (struct bytes){0}, body);
}

size_t links_waiting(const struct links *l, uint64_t node)
{
    const struct link *k = l->link[node];
    return k == NULL ? 0 : link_queue_backlog(&k->queue);
}

/* True when a link went down, which may have made the user send more. */
static bool flush_all(struct links *l)
{
    bool lost = false;
    CLUSTER_FOREACH_NODE (id, l->seen) {
        struct link *k = l->link[id];
        if (k->state != LINK_UP) {
            continue;
        }
        if (k->broken) {
            link_down(k, "send queue limit exceeded");
            lost = true;
        } else if (!k->writing && link_queue_is_ready(&k->queue) &&
                   !link_write(k)) {
            link_down(k, channel_why(&k->channel));
            lost = true;
        }
    }
    return lost;
}

void links_flush(struct links *l)
{
    while (flush_all(l)) {
    }
}

/* ---- input */

static bool on_frame(void *ctx, const struct wire_frame *f)
{
    const struct link *k = ctx;
    const struct links_options *opt = &k->links->opt;
    return k->broken || opt->events->frame(opt->ctx, k->node, f);
}

static void on_progress(void *ctx)
{
    const struct link *k = ctx;
    const struct links_options *opt = &k->links->opt;
    if (opt->events->progress != NULL) {
        opt->events->progress(opt->ctx, k->node);
    }
}

/* Handles whole frames; returns the bytes used or an error. */
static long link_frames(struct link *k, struct bytes in)
{
    if (in.len > 0) {
        /* Not at the hello: the peer may still refuse this host after it. */
        k->backoff_ms = LINK_BACKOFF_MIN_MS;
    }
    struct link_receiver receiver = {.frame = on_frame,
                                     .progress = on_progress,
                                     .hints = link_receive_hints,
                                     .ctx = k};
    return link_queue_receive(&k->queue, in, k->heard_ms, &receiver);
}

/* The common case never copies: frames are handled in the scratch buffer and
 * only the beginning of one that is not whole is kept. */
static bool link_take(struct link *k, ssize_t n)
{
    bool scratch = k->in.len == 0;
    if (!scratch) {
        k->in.len += (size_t)n;
    }
    struct bytes in =
        scratch ? bytes_of(k->links->scratch, (size_t)n) : buf_bytes(&k->in);
    long used = link_frames(k, in);
    if (used < 0) {
        return false;
    }
    if (scratch) {
        buf_add(&k->in, in.p + used, in.len - (size_t)used);
    } else {
        buf_consume(&k->in, (size_t)used);
    }
    if (k->in.len == 0 && k->in.cap > LINK_KEEP_BYTES) {
        buf_close(&k->in);
    }
    return true;
}

/* Reads once. Returns what channel_recv() did. */
static ssize_t link_read(struct link *k)
{
    if (k->in.len == 0) {
        return channel_recv(&k->channel, k->links->scratch, LINK_SCRATCH_LEN);
    }
    size_t room = wire_missing(buf_bytes(&k->in));
    room = room < LINK_SCRATCH_LEN ? LINK_SCRATCH_LEN : room;
    return channel_recv(&k->channel, buf_reserve(&k->in, room), room);
}

/* Reads once, so that a link that has much to say does not hold up the turn. */
static void on_readable(evutil_socket_t fd, short what, void *ctx)
{
    struct link *k = ctx;
    ssize_t n = link_read(k);
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
        return;
    }
    if (n <= 0) {
        link_down(k, n < 0 ? channel_why(&k->channel) : "closed by the peer");
        return;
    }
    k->heard_ms = clock_mono_ms();
    if (!link_take(k, n)) {
        link_down(k, "protocol error");
    }
}

static void on_writable(evutil_socket_t fd, short what, void *ctx)
{
    struct link *k = ctx;
    if (!link_write(k)) {
        link_down(k, channel_why(&k->channel));
    }
}

/* ---- connecting */

/* Takes a channel whose hello is over; `rest` came after that. */
static void link_attach(struct link *k, struct channel *channel,
                        struct bytes rest)
{
    link_release(k);
    k->channel = *channel;
    *channel = (struct channel){.fd = -1};
    int fd = k->channel.fd;
    struct event_base *base = k->links->opt.base;
    k->readable = event_new(base, fd, EV_READ | EV_PERSIST, on_readable, k);
    k->writable = event_new(base, fd, EV_WRITE | EV_PERSIST, on_writable, k);
    if (k->readable == NULL || k->writable == NULL ||
        event_add(k->readable, NULL) != 0) {
        fatal("cluster", "cannot add an event to the event base");
    }
    link_came_up(k);
    if (k->state == LINK_UP && rest.len > 0) {
        long used = link_frames(k, rest);
        if (used < 0) {
            link_down(k, "protocol error");
            return;
        }
        buf_add(&k->in, rest.p + used, rest.len - (size_t)used);
    }
}

static void on_dialed(void *ctx, struct dialer_result *result)
{
    struct link *k = ctx;
    if (result->channel.fd < 0) {
        link_failed(k);
        return;
    }
    if (result->is_at_address && k->dials_fallback) {
        k->links->used_fallback = true;
    } else if (result->is_at_address) {
        link_host_confirm(&k->host, result->channel.fd);
    }
    link_attach(k, &result->channel, result->rest);
}

static void link_dial(struct link *k)
{
    assert(k->state == LINK_IDLE && k->member);
    struct links *l = k->links;
    k->state = LINK_DIALING;
    k->due = clock_mono_ms() + HELLO_TIMEOUT_MS;
    k->dialer = dialer_create(&(struct dialer_options){
        .base = l->opt.base,
        .address = dialed_address(k),
        .node = k->node,
        .tls = l->opt.tls,
        .dead_ms = l->opt.dead_ms,
        .hello = hello_for_dialer(&l->origin),
        .done = on_dialed,
        .ctx = k,
    });
    link_dial_hint(k);
}

/* ---- the set */

static struct link *link_get(struct links *l, uint64_t node)
{
    assert(node != 0 && node <= CLUSTER_NODES_MAX);
    if (l->link[node] == NULL) {
        struct link *k = mem_zalloc(1, sizeof *k);
        k->links = l;
        k->node = node;
        k->channel.fd = -1;
        link_queue_init(&k->queue);
        k->due = UINT64_MAX;
        k->backoff_ms = LINK_BACKOFF_MIN_MS;
        l->link[node] = k;
        l->seen |= CLUSTER_NODE_BIT(node);
    }
    return l->link[node];
}

static void link_forget_member(struct link *k)
{
    k->member = false;
    if (k->state != LINK_UP) {
        link_release(k);
    }
}

static void link_set_member(struct link *k, const char *address)
{
    bool moved = strncmp(k->address, address, sizeof k->address) != 0;
    if (k->member && !moved) {
        return;
    }
    size_t len = strnlen(address, sizeof k->address - 1);
    memcpy(k->address, address, len);
    k->address[len] = '\0';
    k->member = true;
    k->host = (struct link_host){0};
    k->hint[0] = '\0';
    if (k->state != LINK_UP) {
        k->backoff_ms = LINK_BACKOFF_MIN_MS;
        k->dials_fallback = false;
        k->logged = 0;
        link_release(k);
        link_schedule(k);
    }
}

void links_members(struct links *l, const struct cluster_member *m, size_t n)
{
    uint64_t members = 0;
    for (size_t i = 0; i < n; i++) {
        if (m[i].id == l->opt.self->id) {
            continue;
        }
        members |= CLUSTER_NODE_BIT(m[i].id);
        link_set_member(link_get(l, m[i].id), m[i].address);
    }
    CLUSTER_FOREACH_NODE (id, l->seen) {
        struct link *k = l->link[id];
        if (k->member && (members & CLUSTER_NODE_BIT(id)) == 0) {
            link_forget_member(k);
        }
    }
}

void links_fallbacks(struct links *l, const struct cluster_member *m, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (m[i].id != l->opt.self->id) {
            memcpy(link_get(l, m[i].id)->fallback, m[i].address,
                   CLUSTER_ADDRESS_SIZE);
        }
    }
}

bool links_used_fallback(const struct links *l)
{
    return l->used_fallback;
}

static bool link_accepts_host(struct link *k, int fd)
{
    uint64_t now_ms = clock_mono_ms();
    enum link_host_verdict verdict =
        link_host_check(&k->host, k->node,
                        k->state == LINK_UP ? k->channel.fd : -1, fd, now_ms);
    if (verdict == LINK_HOST_REDIAL) {
        link_down(k, "another host connected with its node id");
        k->dials_fallback = false;
        k->due = k->member ? now_ms : k->due;
    } else if (verdict == LINK_HOST_REFUSE) {
        /* If the linked peer has closed its end, this resets the link. */
        links_send_control(k->links, k->node, WIRE_PING, (struct bytes){0});
    }
    return verdict == LINK_HOST_ACCEPT;
}

void links_adopt(struct links *l, struct channel *channel, uint64_t node,
                 struct bytes rest)
{
    struct link *k = link_get(l, node);
    if (k->state == LINK_DIALING && dialer_is_connected(k->dialer) &&
        dials_first(k)) {
        /* Both dialed, and the peer is answering mine: it will do. */
        channel_close(channel);
        return;
    }
    if (k->member && !link_accepts_host(k, channel->fd)) {
        channel_close(channel);
        return;
    }
    if (k->state == LINK_UP) {
        link_down(k, "replaced by a new connection");
    }
    link_attach(k, channel, rest);
}

bool links_up(const struct links *l, uint64_t node)
{
    return node <= CLUSTER_NODES_MAX && l->link[node] != NULL &&
           l->link[node]->state == LINK_UP;
}

const char *links_address(const struct links *l, uint64_t node)
{
    assert(node <= CLUSTER_NODES_MAX);
    const struct link *k = l->link[node];
    return k != NULL && k->address[0] != '\0' ? k->address : NULL;
}

uint64_t links_next(const struct links *l)
{
    uint64_t next = UINT64_MAX;
    CLUSTER_FOREACH_NODE (id, l->seen) {
        const struct link *k = l->link[id];
        if (channel_more(&k->channel)) {
            return 0;
        }
        if (k->due < next) {
            next = k->due;
        }
    }
    return next;
}

/* A quarter of dead_ms passed: say something, or give up. */
static void link_look(struct link *k, uint64_t now_ms)
{
    unsigned dead_ms = k->links->opt.dead_ms;
    if (now_ms >= k->heard_ms + dead_ms) {
        link_down(k, "keepalive timed out");
        return;
    }
    k->due = now_ms + dead_ms / 4;
    if (now_ms >= k->spoke_ms + dead_ms / 4 && !k->writing) {
        links_send_control(k->links, k->node, WIRE_PING, (struct bytes){0});
    }
}

void links_tick(struct links *l, uint64_t now_ms)
{
    CLUSTER_FOREACH_NODE (id, l->seen) {
        struct link *k = l->link[id];
        if (channel_more(&k->channel)) {
            on_readable(k->channel.fd, EV_READ, k);
        }
        if (k->due > now_ms) {
            continue;
        }
        switch (k->state) {
        case LINK_IDLE:
            link_dial(k);
            break;
        case LINK_DIALING:
            link_failed(k);
            break;
        case LINK_UP:
            link_look(k, now_ms);
            break;
        }
    }
}

void links_destroy(struct links *l)
{
    if (l == NULL) {
        return;
    }
    CLUSTER_FOREACH_NODE (id, l->seen) {
        link_release(l->link[id]);
        mem_free(l->link[id]);
    }
    channel_context_unref(l->opt.tls);
    mem_free(l->scratch);
    mem_free(l);
}
