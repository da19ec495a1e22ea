#include "broker/mesh/mesh.h"

#include "base/clock.h"
#include "base/counter.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/mesh/private.h"

#include <assert.h>
#include <string.h>

/* Links look at the time this often per unreachable_ms. */
#define TICKS_PER_LIMIT 4u
#define TICK_MIN_MS     10u
/* See mesh_excess(). This is the largest send buffer of Linux by default, so a
 * publisher that waits beyond it does not leave a long link idle. */
#define LAG_BYTES   (4U << 20)
#define LAG_DIVISOR 4U

static uint64_t bit(uint64_t node)
{
    return UINT64_C(1) << node;
}

/* ---- tickets */

struct mesh_ticket *mesh_ticket_create(uint64_t ticket)
{
    struct mesh_ticket *t = mem_alloc(sizeof *t);
    *t = (struct mesh_ticket){.ticket = ticket};
    return t;
}

void mesh_ticket_answer(struct mesh *m, struct mesh_ticket *t)
{
    if (t == NULL) {
        return;
    }
    assert(t->waits > 0);
    t->waits--;
    if (t->waits == 0) {
        t->next = m->settled;
        m->settled = t;
    }
}

void mesh_tell_settled(struct mesh *m)
{
    while (m->settled != NULL) {
        struct mesh_ticket *t = m->settled;
        m->settled = t->next;
        uint64_t ticket = t->ticket;
        mem_free(t);
        m->opt.events.acked(m->opt.events.ctx, ticket);
    }
}

/* ---- life */

static void on_tick(evutil_socket_t fd, short what, void *arg)
{
    struct mesh *m = arg;
    uint64_t now_ms = clock_boot_ms();
    for (unsigned node = 0; node < MESH_NODES_MAX; node++) {
        if (m->links[node] != NULL) {
            mesh_link_tick(m->links[node], now_ms);
        }
    }
    LIST_FOREACH_LINK (link, &m->peers) {
        mesh_peer_tick(container_of(link, struct mesh_peer, link));
    }
    mesh_tell_settled(m);
}

struct mesh *mesh_create(const struct mesh_options *opt)
{
    assert(opt->unreachable_ms > 0 && opt->link_bytes_max > 0);
    struct mesh *m = mem_zalloc(1, sizeof *m);
    m->opt = *opt;
    m->opt.tls = channel_context_ref(opt->tls);
    list_init(&m->peers);
    unsigned period_ms = opt->unreachable_ms / TICKS_PER_LIMIT;
    if (period_ms < TICK_MIN_MS) {
        period_ms = TICK_MIN_MS;
    }
    struct timeval period = clock_timeval(period_ms);
    m->tick = event_new(opt->base, -1, EV_PERSIST, on_tick, m);
    if (m->tick == NULL || event_add(m->tick, &period) != 0) {
        fatal("mesh", "cannot add an event to the event base");
    }
    return m;
}

void mesh_set_link_limit(struct mesh *m, size_t bytes)
{
    assert(bytes > 0);
    m->opt.link_bytes_max = bytes;
}

void mesh_set_tls(struct mesh *m, struct channel_context *tls)
{
    channel_context_unref(m->opt.tls);
    m->opt.tls = channel_context_ref(tls);
}

static void drop_link(struct mesh *m, uint64_t node, bool left)
{
    struct mesh_link *l = m->links[node];
    if (l != NULL) {
        m->links[node] = NULL;
        m->linked &= ~bit(node);
        mesh_link_destroy(l, left);
    }
}

static void drop_all(struct mesh *m)
{
    for (uint64_t node = 0; node < MESH_NODES_MAX; node++) {
        drop_link(m, node, false);
    }
    LIST_FOREACH_SAFE (link, &m->peers) {
        mesh_peer_destroy(container_of(link, struct mesh_peer, link));
    }
}

void mesh_destroy(struct mesh *m)
{
    if (m == NULL) {
        return;
    }
    drop_all(m);
    while (m->settled != NULL) {
        struct mesh_ticket *t = m->settled;
        m->settled = t->next;
        mem_free(t);
    }
    event_free(m->tick);
    mem_free(m->lost);
    channel_context_unref(m->opt.tls);
    mem_free(m);
}

/* ---- the live set */

static const struct exchange_peer *find(const struct exchange_nodes *nodes,
                                        uint64_t node)
{
    if (node == nodes->self || (nodes->live & bit(node)) == 0) {
        return NULL;
    }
    for (size_t i = 0; i < nodes->count; i++) {
        if (nodes->v[i].id == node) {
            return &nodes->v[i];
        }
    }
    return NULL;
}

static void update_link(struct mesh *m, uint64_t node,
                        const struct exchange_peer *to)
{
    struct mesh_link *l = m->links[node];
    if (l != NULL && (to == NULL || to->incarnation != l->incarnation)) {
        drop_link(m, node, true);
        l = NULL;
    }
    if (to == NULL) {
        return;
    }
    m->newest[node] = to->incarnation;
    if (l != NULL) {
        memcpy(l->address, to->address, sizeof l->address);
        return;
    }
    m->links[node] = mesh_link_create(m, to);
    m->linked |= bit(node);
}

/* A peer whose incarnation is closed is not listened to any more. One that is
 * newer than what is known here is only ahead of us. */
bool mesh_is_closed(const struct mesh *m, uint64_t node, uint64_t incarnation)
{
    bool live = (m->linked & bit(node)) != 0;
    uint64_t newest = m->newest[node];
    return live ? incarnation < newest : incarnation <= newest;
}

static void tell_lost(struct mesh *m)
{
    const struct mesh_events *e = &m->opt.events;
    for (size_t i = 0; i < m->lost_count; i++) {
        const struct mesh_lost *lost = &m->lost[i];
        e->lost(e->ctx, lost->message, lost->group, lost->member, lost->sent);
        message_unref(lost->message);
    }
    m->lost_count = 0;
}

void mesh_nodes(struct mesh *m, const struct exchange_nodes *nodes)
{
    if (nodes->incarnation != m->incarnation) {
        /* Frames are numbered per pair of incarnations. */
        drop_all(m);
        m->incarnation = nodes->incarnation;
    }
    for (uint64_t node = 1; node < MESH_NODES_MAX; node++) {
        update_link(m, node, m->incarnation > 0 ? find(nodes, node) : NULL);
    }
    LIST_FOREACH_SAFE (link, &m->peers) {
        struct mesh_peer *p = container_of(link, struct mesh_peer, link);
        if (mesh_is_closed(m, p->node, p->incarnation)) {
            mesh_peer_destroy(p);
        }
    }
    tell_lost(m);
    mesh_tell_settled(m);
}

void mesh_accept(struct mesh *m, const struct exchange_mesh *conn)
{
    mesh_peer_accept(m, conn);
}

/* ---- sending */

static bool all_have_room(struct mesh *m, uint64_t nodes,
                          const struct message *msg)
{
    bool room = true;
    for (uint64_t left = nodes; left != 0; left &= left - 1) {
        struct mesh_link *l = m->links[__builtin_ctzll(left)];
        if (!mesh_link_has_room(l, msg)) {
            l->was_full = true;
            room = false;
        }
    }
    return room;
}

bool mesh_send(struct mesh *m, uint64_t nodes, struct message *msg,
               uint64_t group, uint64_t member, uint64_t after, uint64_t ticket)
{
    nodes &= m->linked; /* whoever is not live needs nothing */
    if (msg->qos > 0 && !all_have_room(m, nodes, msg)) {
        return false;
    }
    struct mesh_ticket *t = ticket == 0 ? NULL : mesh_ticket_create(ticket);
    if (t != NULL) {
        t->waits = 1; /* ours, until all links have it */
    }
    struct mesh_data data = {.after = after, .group = group, .member = member};
    for (uint64_t left = nodes; left != 0; left &= left - 1) {
        struct mesh_link *l = m->links[__builtin_ctzll(left)];
        if (msg->qos == 0 && !mesh_link_has_room(l, msg)) {
            counter_add(COUNTER_MESH_DROPPED, 1);
            l->shed++;
            continue;
        }
        if (t != NULL) {
            t->waits++;
        }
        mesh_link_add(l, msg, &data, t);
    }
    mesh_ticket_answer(m, t);
    return true;
}

int64_t mesh_excess(const struct mesh *m, uint64_t node)
{
    assert(node < MESH_NODES_MAX);
    size_t part = m->opt.link_bytes_max / LAG_DIVISOR;
    const struct mesh_link *l = m->links[node];
    return l == NULL ? INT64_MIN
                     : (int64_t)l->bytes -
                           (int64_t)(part < LAG_BYTES ? part : LAG_BYTES);
}

void mesh_report_lag(struct mesh *m, const struct lag_notice *notice)
{
    LIST_FOREACH_LINK (link, &m->peers) {
        mesh_peer_report_lag(container_of(link, struct mesh_peer, link),
                             notice);
    }
}

void mesh_fence(struct mesh *m)
{
    for (uint64_t left = m->linked; left != 0; left &= left - 1) {
        mesh_bulk_fence(&m->links[__builtin_ctzll(left)]->bulk);
    }
}

void mesh_resume(struct mesh *m)
{
    LIST_FOREACH_SAFE (link, &m->peers) {
        struct mesh_peer *p = container_of(link, struct mesh_peer, link);
        if (p->held) {
            mesh_peer_resume(p);
        }
    }
    mesh_tell_settled(m);
}

void mesh_flush(struct mesh *m)
{
    for (uint64_t left = m->linked; left != 0; left &= left - 1) {
        mesh_link_flush(m->links[__builtin_ctzll(left)]);
    }
    LIST_FOREACH_LINK (link, &m->peers) {
        mesh_peer_flush(container_of(link, struct mesh_peer, link));
    }
    mesh_tell_settled(m);
}

bool mesh_is_idle(const struct mesh *m)
{
    for (uint64_t left = m->linked; left != 0; left &= left - 1) {
        if (m->links[__builtin_ctzll(left)]->first != NULL) {
            return false;
        }
    }
    return true;
}
