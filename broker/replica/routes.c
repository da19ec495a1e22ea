#include "base/mem.h"
#include "broker/mqtt/share_rate.h"
#include "broker/replica/internal.h"
#include "broker/state/model/queue_access.h"
#include "broker/state/ground/groups/groups.h"
#include "broker/state/ground/groups/linger.h"

#include <assert.h>

/* ---- one filter: what the machine says and what the own workers have */

static uint64_t other_nodes(const struct replica *r,
                            const struct replica_route *route)
{
    return route->nodes & ~CLUSTER_NODE_BIT(r->self);
}

/* The workers that must know of it: those for which it is somebody else's. */
static uint64_t who_must_know(const struct replica *r,
                              const struct replica_route *route)
{
    uint64_t all = UINT64_MAX >> (64 - r->workers);
    if (other_nodes(r, route) != 0 || route->durable) {
        return all;
    }
    bool several = (route->workers & (route->workers - 1)) != 0;
    return route->workers == 0 ? 0 : several ? all : all & ~route->workers;
}

/* The caller is about to change it. */
static void route_mark(struct replica *r, struct filter_node *node)
{
    struct replica_route *route = filter_node_value(node);
    if (route->changed) {
        return;
    }
    route->changed = true;
    r->routes.changed =
        mem_grow(r->routes.changed, &r->routes.changed_cap,
                 r->routes.changed_count + 1, sizeof(*r->routes.changed));
    r->routes.changed[r->routes.changed_count++] =
        (struct replica_change){.node = node, .told = who_must_know(r, route)};
}

static struct replica_route *route_change(struct replica *r,
                                          struct bytes filter)
{
    struct filter_node *node = filter_index_add(r->routes.index, filter);
    route_mark(r, node);
    return filter_node_value(node);
}

uint32_t replica_interest(struct replica *r, unsigned worker,
                          struct bytes filter, bool add, struct buf *interest)
{
    struct replica_route *route = route_change(r, filter);
    uint64_t before = route->workers;
    uint64_t bit = UINT64_C(1) << worker;
    assert(((before & bit) == 0) == add);
    route->workers = before ^ bit;
    /* A new incarnation begins with all that there is. */
    if (r->alone || r->incarnation == 0 ||
        (before != 0) == (route->workers != 0)) {
        return 0;
    }
    buf_add_u8(interest, add);
    buf_add_blob(interest, filter);
    return 1;
}

void replica_route_changed(struct replica *r, struct bytes filter,
                           uint64_t nodes, bool durable)
{
    struct replica_route *route = route_change(r, filter);
    route->nodes = nodes;
    route->durable = durable;
}

uint64_t replica_workers_for(struct replica *r, struct bytes topic)
{
    filter_index_rematch(r->routes.index, topic, &r->routes.matches);
    uint64_t workers = 0;
    for (size_t i = 0; i < r->routes.matches.count; i++) {
        const struct replica_route *route =
            filter_node_value(r->routes.matches.nodes[i]);
        workers |= route->workers;
    }
    return workers;
}

/* ---- items for the workers' routers */
static struct exchange_routes *routes_item(struct replica *r, unsigned worker)
{
    struct replica_outgoing *o = &r->out[worker];
    if (o->routes == NULL) {
        o->routes = mem_zalloc(1, sizeof(*o->routes));
        o->routes->item.type = EXCHANGE_ROUTES;
        o->routes->worker = worker;
    }
    return o->routes;
}

/* What the item's text has had since `start`, noted as an offset until the item
 * is closed: it grows. */
static struct bytes text_since(const struct exchange_routes *x, size_t start)
{
    return bytes_of((const uint8_t *)(uintptr_t)start, x->text.len - start);
}

static struct exchange_route *route_add(struct exchange_routes *x,
                                        struct bytes filter)
{
    struct exchange_route *e = exchange_routes_add(x);
    size_t start = x->text.len;
    buf_add(&x->text, filter.p, filter.len);
    e->filter = text_since(x, start);
    return e;
}

static const uint8_t *text_at(const struct exchange_routes *x,
                              struct bytes offset)
{
    return x->text.data + (uintptr_t)offset.p;
}

static void put_filter(struct replica *r, const struct replica_change *change)
{
    struct replica_route *route = filter_node_value(change->node);
    struct bytes filter = filter_node_filter(r->routes.index, change->node);
    for (uint64_t left = change->told | who_must_know(r, route); left != 0;
         left &= left - 1) {
        unsigned w = (unsigned)__builtin_ctzll(left);
        struct exchange_route *e = route_add(routes_item(r, w), filter);
        e->kind = EXCHANGE_ROUTE_FILTER;
        e->nodes = other_nodes(r, route);
        e->workers = route->workers & ~(UINT64_C(1) << w);
        e->durable = route->durable;
    }
    route->changed = false;
    if (route->workers == 0 && route->nodes == 0 && !route->durable) {
        filter_index_remove(r->routes.index, change->node);
    }
}

static void close_item(struct replica *r, unsigned worker)
{
    struct replica_outgoing *o = &r->out[worker];
    struct exchange_routes *x = o->routes;
    o->routes = NULL;
    for (size_t i = 0; i < x->count; i++) {
        x->v[i].filter.p = text_at(x, x->v[i].filter);
        x->v[i].key.p = text_at(x, x->v[i].key);
        x->v[i].full.p = text_at(x, x->v[i].full);
    }
    x->epoch = r->routes.epoch;
    replica_post(r, worker, &x->item);
}

static void epoch_open(struct replica *r, unsigned waiting)
{
    if (r->routes.epoch_first + r->routes.epoch_count == r->routes.epoch_cap &&
        r->routes.epoch_first > 0) {
        memmove(r->routes.epochs, r->routes.epochs + r->routes.epoch_first,
                r->routes.epoch_count * sizeof(*r->routes.epochs));
        r->routes.epoch_first = 0;
    }
    r->routes.epochs =
        mem_grow(r->routes.epochs, &r->routes.epoch_cap,
                 r->routes.epoch_first + r->routes.epoch_count + 1,
                 sizeof(*r->routes.epochs));
    r->routes.epochs[r->routes.epoch_first + r->routes.epoch_count++] =
        (struct replica_epoch){
            .epoch = r->routes.epoch,
            .before = r->routes.flushed,
            .waiting = waiting,
        };
}

/* What was applied before the oldest outstanding epoch began is published. */
static void publish(struct replica *r)
{
    uint64_t index = r->routes.flushed;
    if (r->routes.epoch_count > 0) {
        index = r->routes.epochs[r->routes.epoch_first].before;
    }
    if (index > r->routes.published) {
        r->routes.published = index;
        cluster_published(r->cluster, index);
    }
}

void replica_routes_post(struct replica *r)
{
    for (size_t i = 0; i < r->routes.changed_count; i++) {
        put_filter(r, &r->routes.changed[i]);
    }
    r->routes.changed_count = 0;
    unsigned waiting = 0;
    for (unsigned w = 0; w < r->workers; w++) {
        waiting += r->out[w].routes != NULL;
    }
    if (waiting > 0) {
        r->routes.epoch++;
        r->publishes = true; /* an answer can make a worker rely on them */
        for (unsigned w = 0; w < r->workers; w++) {
            if (r->out[w].routes != NULL) {
                close_item(r, w);
            }
        }
        epoch_open(r, waiting);
    }
}

void replica_routes_flush(struct replica *r)
{
    replica_routes_post(r);
    r->routes.flushed = cluster_applied(r->cluster);
    publish(r);
}

void replica_routes_answered(struct replica *r, struct exchange_routes *x)
{
    uint64_t i = x->epoch - r->routes.epoch_done - 1;
    assert(i < r->routes.epoch_count);
    struct replica_epoch *e = &r->routes.epochs[r->routes.epoch_first + i];
    assert(e->epoch == x->epoch && e->waiting > 0);
    e->waiting--;
    while (r->routes.epoch_count > 0 &&
           r->routes.epochs[r->routes.epoch_first].waiting == 0) {
        r->routes.epoch_done = r->routes.epochs[r->routes.epoch_first].epoch;
        r->routes.epoch_first++;
        r->routes.epoch_count--;
    }
    exchange_free(&x->item);
    publish(r);
}

bool replica_routes_confirmed(const struct replica *r, uint64_t epoch)
{
    return r->routes.epoch_done >=
           (epoch < r->routes.epoch ? epoch : r->routes.epoch);
}

void replica_routes_include_all(struct replica *r)
{
    for (unsigned w = 0; w < r->workers; w++) {
        (void)routes_item(r, w);
    }
}

/* ---- barriers */

/* Marks the cookies of replica_routes_barrier(). */
#define TICKET_BIT (UINT64_C(1) << 62)

void replica_barrier_done(void *ctx, uint64_t cookie, bool ok)
{
    struct replica *r = ctx;
    if ((cookie & TICKET_BIT) == 0) {
        replica_subscribe_barrier(r, cookie, ok);
    } else if (ok && cookie > r->ticket_reached) {
        r->ticket_reached = cookie;
    }
}

struct replica_ticket replica_routes_barrier(struct replica *r)
{
    replica_routes_post(r);
    struct replica_ticket ticket = {.cookie = TICKET_BIT | ++r->tickets,
                                    .index = cluster_applied(r->cluster),
                                    .epoch = r->routes.epoch};
    if (r->alone) {
        r->ticket_reached = ticket.cookie;
    } else if (r->incarnation != 0) {
        cluster_barrier(r->cluster, ticket.index, ticket.cookie);
    }
    return ticket;
}

bool replica_routes_reached(const struct replica *r,
                            struct replica_ticket ticket)
{
    /* A single node has no cluster barrier that waits for its workers. */
    return r->ticket_reached >= ticket.cookie &&
           r->routes.published >= ticket.index &&
           replica_routes_confirmed(r, ticket.epoch);
}

/* ---- shared groups */
static struct share_rotor *rotor_of(struct replica *r, uint64_t group)
{
    struct share_rotor *rotor = u64map_get(&r->routes.rotors, group);
    if (rotor == NULL) {
        rotor = share_rotor_create();
        (void)u64map_put(&r->routes.rotors, group, rotor);
    }
    return rotor;
}

struct share_room *replica_room(struct replica *r, uint64_t member)
{
    struct share_room *room = u64map_get(&r->routes.rooms, member);
    if (room == NULL) {
        room = share_room_create();
        (void)u64map_put(&r->routes.rooms, member, room);
    }
    return room;
}

static void fill_member(struct replica *r, struct exchange_route *e,
                        const struct group *g, const struct group_member *m)
{
    e->member = m->row.key;
    e->session = m->session;
    e->node = m->node;
    e->conn = m->conn;
    e->qos = m->qos;
    e->retain_as_published = m->retain_as_published;
    e->subscription_id = m->subscription_id;
    e->identity = m->identity;
    e->since = m->since;
    e->rotor = share_rotor_ref(rotor_of(r, g->row.key));
    if (m->node == r->self) {
        e->room = share_room_ref(replica_room(r, m->row.key));
    }
}

static struct exchange_route *group_route(struct replica *r, unsigned worker,
                                          const struct group *g)
{
    struct exchange_routes *x = routes_item(r, worker);
    struct exchange_route *e = route_add(x, g->filter);
    size_t start = x->text.len;
    buf_add(&x->text, g->policy.key.p, g->policy.key.len);
    e->key = text_since(x, start);
    start = x->text.len;
    groups_full(&x->text, g);
    e->full = text_since(x, start);
    e->group = g->row.key;
    e->durable = g->durable;
    e->sink = g->policy.sink || g->policy.stream;
    e->stream = g->policy.stream;
    e->declared = g->policy.declared;
    e->leftover = group_is_leftover(g);
    e->limited = g->durable && share_limits_deliveries(&g->policy);
    e->strategy = g->policy.strategy;
    e->prefetch = (uint16_t)g->policy.prefetch;
    e->priority = (uint8_t)g->policy.priority;
    return e;
}

static void group_joined(struct replica *r, const struct group *g,
                         const struct group_member *m)
{
    bool foreign = !queue_access_admits_member(r->machine, m);
    if (foreign) {
        (void)u64map_put(&r->routes.foreign, m->row.key, r);
    } else {
        (void)u64map_remove(&r->routes.foreign, m->row.key);
    }
    for (unsigned w = 0; w < r->workers; w++) {
        struct exchange_route *e = group_route(r, w, g);
        e->kind = EXCHANGE_ROUTE_JOIN;
        e->foreign = foreign;
        fill_member(r, e, g, m);
    }
}

static void group_left(struct replica *r, const struct group *g,
                       const struct group_member *m)
{
    for (unsigned w = 0; w < r->workers; w++) {
        struct exchange_route *e = group_route(r, w, g);
        e->kind = EXCHANGE_ROUTE_LEAVE;
        e->member = m->row.key;
    }
    share_room_unref(u64map_remove(&r->routes.rooms, m->row.key));
    (void)u64map_remove(&r->routes.foreign, m->row.key);
}

/* The group itself is there, or changed; or it is gone: then a durable one must
 * be told so. */
static void group_known(struct replica *r, const struct group *g, bool there)
{
    for (unsigned w = 0; (there || g->durable) && w < r->workers; w++) {
        struct exchange_route *e = group_route(r, w, g);
        e->kind = EXCHANGE_ROUTE_GROUP;
        e->durable = there && g->durable;
    }
    if (!there) {
        share_rotor_unref(u64map_remove(&r->routes.rotors, g->row.key));
    }
}

void replica_group_changed(struct replica *r, const struct group *g,
                           const struct group_member *m, bool joined)
{
    if (m == NULL) {
        group_known(r, g, joined);
    } else if (joined) {
        group_joined(r, g, m);
    } else {
        group_left(r, g, m);
        if (g->member_count == 0 && !g->durable) {
            group_known(r, g, false);
        }
    }
}

void replica_review_foreign_members(struct replica *r)
{
    size_t cursor = 0;
    const struct group *g = NULL;
    while ((g = groups_next(machine_groups(r->machine), &cursor)) != NULL) {
        if (g->policy.tenant.len == 0 && r->routes.foreign.count == 0) {
            continue;
        }
        LIST_FOREACH_LINK (it, &g->members) {
            const struct group_member *m =
                container_of(it, struct group_member, link);
            bool was_admitted =
                u64map_get(&r->routes.foreign, m->row.key) == NULL;
            if (was_admitted != queue_access_admits_member(r->machine, m)) {
                group_joined(r, g, m);
            }
        }
    }
}

/* ---- a new machine, a new incarnation, the end */
static int mark_remote(void *ctx, struct filter_node *node)
{
    struct replica *r = ctx;
    struct replica_route *route = filter_node_value(node);
    if (route->nodes != 0 || route->durable) {
        route_mark(r, node);
        route->nodes = 0;
        route->durable = false;
    }
    return 0;
}

void replica_routes_reset(struct replica *r)
{
    (void)filter_index_foreach(r->routes.index, mark_remote, r);
    replica_calls_set_nodes(r, (struct bytes){0}, 0);
    struct groups *gs = machine_groups(r->machine);
    size_t cursor = 0;
    struct group *g;
    while ((g = groups_next(gs, &cursor)) != NULL) {
        LIST_FOREACH_LINK (it, &g->members) {
            struct group_member *m =
                container_of(it, struct group_member, link);
            group_left(r, g, m);
        }
        group_known(r, g, false);
    }
}

struct interest_announcement {
    struct replica *replica;
    struct buf changes;
    uint32_t count;
};

static void announce_flush(struct interest_announcement *a)
{
    if (a->count == 0) {
        return;
    }
    struct command c = {
        .type = COMMAND_INTEREST,
        .interest = {.changes = buf_bytes(&a->changes), .count = a->count}};
    struct buf out = {0};
    command_encode(&out, &c);
    replica_submit(a->replica, buf_bytes(&out), NULL, NULL);
    buf_close(&out);
    buf_clear(&a->changes);
    a->count = 0;
}

static int announce_one(void *ctx, struct filter_node *node)
{
    struct interest_announcement *a = ctx;
    const struct replica_route *route = filter_node_value(node);
    if (route->workers == 0) {
        return 0;
    }
    buf_add_u8(&a->changes, 1);
    buf_add_blob(&a->changes,
                 filter_node_filter(a->replica->routes.index, node));
    if (++a->count == 256) {
        announce_flush(a);
    }
    return 0;
}

void replica_interest_announce(struct replica *r)
{
    if (r->alone) {
        return;
    }
    struct interest_announcement a = {.replica = r};
    (void)filter_index_foreach(r->routes.index, announce_one, &a);
    announce_flush(&a);
    buf_close(&a.changes);
}

void replica_routes_close(struct replica *r)
{
    filter_index_destroy(r->routes.index);
    filter_matches_close(&r->routes.matches);
    mem_free(r->routes.changed);
    mem_free(r->routes.epochs);
    size_t cursor = 0;
    uint64_t key;
    void *p;
    while ((p = u64map_next(&r->routes.rotors, &cursor, &key)) != NULL) {
        share_rotor_unref(p);
    }
    cursor = 0;
    while ((p = u64map_next(&r->routes.rooms, &cursor, &key)) != NULL) {
        share_room_unref(p);
    }
    u64map_close(&r->routes.rotors);
    u64map_close(&r->routes.rooms);
    u64map_close(&r->routes.foreign);
}
