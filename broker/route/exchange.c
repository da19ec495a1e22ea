#include "broker/route/exchange.h"

#include "base/mem.h"

#include <assert.h>
#include <unistd.h>

static void close_fd(int fd)
{
    if (fd >= 0) {
        (void)close(fd); /* a socket that nobody will use */
    }
}

static void batch_free(struct exchange_batch *b)
{
    buf_close(&b->commands);
    mem_free(b->results);
    mem_free(b->waiters);
    buf_close(&b->causes);
    mem_free(b);
}

static void command_free(struct exchange_command *c)
{
    buf_close(&c->subscriptions);
    buf_close(&c->command);
    mem_free(c);
}

static void subscribe_free(struct exchange_subscribe *s)
{
    buf_close(&s->text);
    mem_free(s->filters);
    mem_free(s->cause);
    if (s->retained != NULL) {
        message_unref(s->retained);
    }
    mem_free(s);
}

struct exchange_replay *exchange_replay_create(uint64_t conn,
                                               enum exchange_replay_kind kind)
{
    struct exchange_replay *x = mem_zalloc(1, sizeof(*x));
    x->item.type = EXCHANGE_REPLAY;
    x->conn = conn;
    x->kind = kind;
    return x;
}

static void replay_free(struct exchange_replay *x)
{
    buf_close(&x->topics);
    mem_free(x);
}

static void opened_free(struct exchange_opened *o)
{
    buf_close(&o->text);
    mem_free(o->filters);
    mem_free(o);
}

static void reply_free(struct exchange_reply *x)
{
    atomic_fetch_sub(x->backlog, message_size(x->message));
    message_unref(x->message);
    mem_free(x);
}

static void deliveries_free(struct exchange_deliveries *d)
{
    if (d->backlog != NULL) {
        atomic_fetch_sub_explicit(d->backlog, d->bytes, memory_order_relaxed);
    }
    for (size_t i = 0; i < d->count; i++) {
        message_unref(d->v[i].message);
        if (d->v[i].subscription_ids != NULL) {
            mem_free(d->v[i].subscription_ids);
        }
    }
    mem_free(d->v);
    mem_free(d);
}

static void routes_free(struct exchange_routes *r)
{
    for (size_t i = 0; i < r->count; i++) {
        share_rotor_unref(r->v[i].rotor);
        share_room_unref(r->v[i].room);
    }
    buf_close(&r->text);
    mem_free(r->v);
    mem_free(r);
}

static void nodes_free(struct exchange_nodes *n)
{
    mem_free(n->v);
    mem_free(n);
}

static void mesh_free(struct exchange_mesh *m)
{
    channel_close(&m->channel);
    buf_close(&m->rest);
    mem_free(m);
}

static void forward_free(struct exchange_forward *f)
{
    for (size_t i = 0; i < f->count; i++) {
        message_unref(f->v[i].message);
    }
    mem_free(f->v);
    mem_free(f);
}

static void socket_free(struct exchange_socket *s)
{
    close_fd(s->fd);
    mem_free(s);
}

static void access_free(struct exchange_access *a)
{
    buf_close(&a->data);
    buf_close(&a->username);
    buf_close(&a->grant);
    mem_free(a);
}

/* Every struct begins with its inbox_item. */
#define AS(type, item) ((struct type *)(void *)(item))

void exchange_free(struct inbox_item *item)
{
    if (item == NULL) {
        return;
    }
    assert(item->type != EXCHANGE_CALL);
    switch ((enum exchange_type)item->type) {
    case EXCHANGE_BATCH:
        batch_free(AS(exchange_batch, item));
        return;
    case EXCHANGE_COMMAND:
    case EXCHANGE_INHERIT:
        command_free(AS(exchange_command, item));
        return;
    case EXCHANGE_SUBSCRIBE:
        subscribe_free(AS(exchange_subscribe, item));
        return;
    case EXCHANGE_REPLAY:
        replay_free(AS(exchange_replay, item));
        return;
    case EXCHANGE_OPENED:
        opened_free(AS(exchange_opened, item));
        return;
    case EXCHANGE_DELIVERIES:
        deliveries_free(AS(exchange_deliveries, item));
        return;
    case EXCHANGE_REPLY:
        reply_free(AS(exchange_reply, item));
        return;
    case EXCHANGE_ROUTES:
        routes_free(AS(exchange_routes, item));
        return;
    case EXCHANGE_NODES:
        nodes_free(AS(exchange_nodes, item));
        return;
    case EXCHANGE_MESH:
        mesh_free(AS(exchange_mesh, item));
        return;
    case EXCHANGE_FORWARD:
        forward_free(AS(exchange_forward, item));
        return;
    case EXCHANGE_SOCKET:
        socket_free(AS(exchange_socket, item));
        return;
    case EXCHANGE_ACCESS:
        access_free(AS(exchange_access, item));
        return;
    case EXCHANGE_UNREAD:
        buf_close(&AS(exchange_unread, item)->texts);
        mem_free(item);
        return;
    case EXCHANGE_CLOSE:
        mem_free(AS(exchange_close, item)->cause);
        mem_free(item);
        return;
    case EXCHANGE_APPLIED:
    case EXCHANGE_LINK_DOWN:
    case EXCHANGE_INCARNATION:
    case EXCHANGE_RIGHTS:
    case EXCHANGE_AWAITED:
    case EXCHANGE_LOST:
    case EXCHANGE_FANOUT:
    case EXCHANGE_SUBSCRIBED:
        mem_free(item);
        return;
    case EXCHANGE_CALL:
        return;
    }
}

struct exchange_delivery *exchange_deliveries_add(struct exchange_deliveries *d)
{
    if (d->count == d->cap) {
        d->v = mem_grow(d->v, &d->cap, d->count + 1, sizeof *d->v);
    }
    struct exchange_delivery *added = &d->v[d->count++];
    *added = (struct exchange_delivery){0};
    return added;
}

struct exchange_route *exchange_routes_add(struct exchange_routes *r)
{
    r->v = mem_grow(r->v, &r->cap, r->count + 1, sizeof *r->v);
    struct exchange_route *added = &r->v[r->count++];
    *added = (struct exchange_route){0};
    return added;
}

struct exchange_forwarded *exchange_forward_add(struct exchange_forward *f)
{
    f->v = mem_grow(f->v, &f->cap, f->count + 1, sizeof *f->v);
    struct exchange_forwarded *added = &f->v[f->count++];
    *added = (struct exchange_forwarded){0};
    return added;
}

/* ---- counts: who makes a reference has one, so nothing has to be ordered;
 * the last who gives one up must see what the others did. */

static bool last_reference(_Atomic uint32_t *refs)
{
    uint32_t before = atomic_fetch_sub_explicit(refs, 1, memory_order_acq_rel);
    assert(before > 0);
    return before == 1;
}

struct share_rotor *share_rotor_create(void)
{
    struct share_rotor *r = mem_alloc(sizeof *r);
    atomic_init(&r->refs, 1);
    atomic_init(&r->next, 0);
    return r;
}

struct share_rotor *share_rotor_ref(struct share_rotor *r)
{
    atomic_fetch_add_explicit(&r->refs, 1, memory_order_relaxed);
    return r;
}

void share_rotor_unref(struct share_rotor *r)
{
    if (r != NULL && last_reference(&r->refs)) {
        mem_free(r);
    }
}

struct share_room *share_room_create(void)
{
    struct share_room *r = mem_zalloc(1, sizeof *r);
    atomic_init(&r->refs, 1);
    return r;
}

struct share_room *share_room_ref(struct share_room *r)
{
    atomic_fetch_add_explicit(&r->refs, 1, memory_order_relaxed);
    return r;
}

void share_room_unref(struct share_room *r)
{
    if (r != NULL && last_reference(&r->refs)) {
        mem_free(r);
    }
}
