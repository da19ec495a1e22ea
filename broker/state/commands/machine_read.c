/* Reading the machine: for the API, and to tell what there is. */
#include "broker/state/commands/machine_read.h"

#include "broker/state/ground/groups/totals.h"
#include "broker/state/model/bridges.h"
#include "broker/state/model/held_topics.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/queue_ring.h"
#include "broker/state/model/session_mark.h"
#include "broker/state/model/session_users.h"
#include "broker/state/model/settings_private.h"

static void session_fill(const struct machine *m, const struct session *s,
                         struct machine_session *out)
{
    *out = (struct machine_session){
        .id = s->row.key,
        .client_id = session_text(s, SESSION_CLIENT_ID),
        .username = session_text(s, SESSION_USERNAME),
        .peer = session_text(s, SESSION_PEER),
        .listener = session_text(s, SESSION_LISTENER),
        .durable = s->durable != NULL,
        .online = session_online(m, s),
        .unlogged = (s->row.key & MACHINE_VOLATILE_BIT) != 0,
        .version = s->version,
        .clean_start = s->clean_start,
        .keep_alive = s->keep_alive,
        .port = s->port,
        .expiry_s = s->expiry_s,
        .receive_max = s->receive_max,
        .queue_max = s->queue_max,
        .created_ms = s->created_ms,
        .connected_ms = s->connected_ms,
        .disconnected_ms = s->disconnected_ms,
    };
    struct bridge_record bridge;
    out->is_bridge =
        bridge_has_session(s) && bridge_find(m, out->client_id, &bridge);
    out->lacks_remote = out->is_bridge && bridge.absent;
    if (out->online) {
        out->node = s->node;
        out->conn = s->conn;
    }
    if (s->durable != NULL) {
        out->queued =
            queue_waiting(&s->durable->queue) + held_count(&s->durable->queue);
        out->inflight = s->durable->queue.inflight;
        out->dropped = s->durable->queue.dropped;
    }
    out->subscriptions = session_count_subscriptions(s);
}

bool machine_session_get(const struct machine *m, struct bytes client_id,
                         struct machine_session *out)
{
    const struct session *s = session_by_name(m, client_id);
    if (s == NULL) {
        return false;
    }
    session_fill(m, s, out);
    return true;
}

bool machine_session_by_id(const struct machine *m, uint64_t id,
                           struct machine_session *out)
{
    const struct session *s = session_by_id(m, id);
    if (s == NULL || s->ended) {
        return false;
    }
    session_fill(m, s, out);
    return true;
}

struct bytes machine_member_client_id(const struct machine *m,
                                      const struct group_member *member)
{
    const struct session *s = session_by_id(m, member->session);
    return s != NULL && !s->ended ? session_text(s, SESSION_CLIENT_ID)
                                  : buf_bytes(&member->client_id);
}

/* The link behind `after`, which may be gone meanwhile. */
static const struct list *list_behind(const struct machine *m, uint64_t after)
{
    const struct list *all = &m->sessions.all;
    const struct session *s = session_by_id(m, after);
    if (s != NULL) {
        return s->all.next;
    }
    const struct list *it = all->next;
    while (it != all &&
           container_of(it, const struct session, all)->row.key <= after) {
        it = it->next;
    }
    return it;
}

void machine_sessions_list(const struct machine *m, uint64_t after,
                           bool (*fn)(void *ctx,
                                      const struct machine_session *s),
                           void *ctx)
{
    const struct list *it = list_behind(m, after);
    for (; it != &m->sessions.all; it = it->next) {
        const struct session *s = container_of(it, const struct session, all);
        struct machine_session out;
        if (s->ended) {
            continue;
        }
        session_fill(m, s, &out);
        if (!fn(ctx, &out)) {
            return;
        }
    }
}

void machine_user_sessions_list(const struct machine *m, struct bytes username,
                                uint64_t after, uint64_t skip,
                                bool (*fn)(void *ctx,
                                           const struct machine_session *s),
                                void *ctx)
{
    const struct pairs *index = &m->sessions.by_user;
    const struct pair from =
        session_users_key(username, after + (after < UINT64_MAX));
    struct pairs_pos pos = pairs_skip(index, pairs_seek(index, from), skip);
    const struct pair *entry = NULL;
    while ((entry = pairs_at(index, pos)) != NULL && entry->high == from.high) {
        struct machine_session out;
        session_fill(m, session_by_id(m, entry->low), &out);
        if (!fn(ctx, &out)) {
            return;
        }
        pos = pairs_next(index, pos);
    }
}

uint64_t machine_user_sessions_count(const struct machine *m,
                                     struct bytes username)
{
    return pairs_between(&m->sessions.by_user, session_users_key(username, 0),
                         session_users_key(username, UINT64_MAX));
}

typedef bool subscription_fn(void *ctx, const struct machine_subscription *s);

static bool list_plain(const struct session *s, const struct list *from,
                       subscription_fn *fn, void *ctx)
{
    for (const struct list *it = from; it != &s->durable->subscriptions;
         it = it->next) {
        const struct subscription *sub =
            container_of(it, const struct subscription, link);
        const struct machine_subscription out = {
            .session = s->row.key,
            .full = filter_text(sub->filter),
            .qos = sub->qos,
            .no_local = sub->no_local,
            .retain_as_published = sub->retain_as_published,
            .exempt = sub->exempt,
            .retain_handling = sub->retain_handling,
            .subscription_id = sub->subscription_id,
        };
        if (!fn(ctx, &out)) {
            return false;
        }
    }
    return true;
}

static void list_shared(const struct session *s, uint64_t skip,
                        subscription_fn *fn, void *ctx)
{
    struct buf full = {0};
    LIST_FOREACH_LINK (it, &s->memberships) {
        const struct group_member *gm =
            container_of(it, const struct group_member, session_link);
        if (gm->leaving || skip > 0) {
            skip -= !gm->leaving;
            continue;
        }
        buf_clear(&full);
        groups_full(&full, gm->group);
        const struct machine_subscription out = {
            .session = s->row.key,
            .full = gm->group->policy.private_reader ? gm->group->filter
                                                     : buf_bytes(&full),
            .qos = gm->qos,
            .retain_as_published = gm->retain_as_published,
            .exempt = gm->exempt,
            .subscription_id = gm->subscription_id,
        };
        if (!fn(ctx, &out)) {
            break;
        }
    }
    buf_close(&full);
}

void machine_subscriptions_list(
    const struct machine *m, uint64_t session,
    bool (*fn)(void *ctx, const struct machine_subscription *s), void *ctx)
{
    const struct session *s = session_by_id(m, session);
    if (s == NULL || s->ended ||
        (s->durable != NULL &&
         !list_plain(s, s->durable->subscriptions.next, fn, ctx))) {
        return;
    }
    list_shared(s, 0, fn, ctx);
}

void machine_subscriptions_list_from(
    struct machine *m, uint64_t session, uint64_t skip,
    bool (*fn)(void *ctx, const struct machine_subscription *s), void *ctx)
{
    const struct session *s = session_by_id(m, session);
    if (s == NULL || s->ended) {
        return;
    }
    uint64_t plain = s->durable != NULL ? s->durable->subscription_count : 0;
    if (skip >= plain) {
        list_shared(s, skip - plain, fn, ctx);
    } else if (list_plain(s, &subscription_at(&m->subs, s, skip)->link, fn,
                          ctx)) {
        list_shared(s, 0, fn, ctx);
    }
}

uint64_t machine_subscriptions_seek(struct machine *m, uint64_t rank,
                                    size_t steps, uint64_t *after)
{
    const struct session_mark *mark = &m->sessions.mark;
    session_mark_move(&m->sessions, rank, steps);
    if (mark->rank == 0 || mark->rank > rank) {
        return 0;
    }
    *after = container_of(mark->last, struct session, all)->row.key;
    return mark->rank;
}

bool machine_subscriptions_count(const struct machine *m, uint64_t out[2][3])
{
    const struct groups_totals totals = groups_totals(m->groups);
    for (size_t qos = 0; qos < 3; qos++) {
        out[false][qos] = totals.subscribed[false][qos];
        out[true][qos] = totals.subscribed[true][qos] + m->subs.by_qos[qos];
    }
    return wheel_count(m->garbage) == 0;
}

void machine_queue_list(const struct machine *m, uint64_t session,
                        uint64_t after,
                        bool (*fn)(void *ctx, const struct machine_queued *q),
                        void *ctx)
{
    const struct session *s = session_by_id(m, session);
    if (s == NULL || s->ended || s->durable == NULL) {
        return;
    }
    const struct queue *queue = &s->durable->queue;
    uint64_t seq = ring_seek(queue, after + 1);
    for (; seq < queue->next; seq = ring_seek(queue, seq + 1)) {
        const struct entry *e = entry_at(queue, seq);
        if (e == NULL || (e->flags & ENTRY_TAKEN) != 0) {
            continue;
        }
        const struct machine_queued out = {
            .seq = seq,
            .inflight = seq <= queue->handed,
            .qos = e->qos,
            .id = e->body->row.key,
            .message = e->body->message,
        };
        if (!fn(ctx, &out)) {
            return;
        }
    }
}

const struct group_entry *machine_queued_job(const struct machine *m,
                                             uint64_t session, uint64_t seq)
{
    const struct session *s = session_by_id(m, session);
    if (s == NULL || s->durable == NULL) {
        return NULL;
    }
    const struct queue *q = &s->durable->queue;
    const struct entry *e = entry_at(q, seq);
    return e != NULL ? queue_job(m, e) : NULL;
}

struct retained *machine_retained(struct machine *m)
{
    return m->retained;
}

uint64_t machine_stamp_ms(const struct machine *m)
{
    return m->at.stamp_ms;
}

struct delayed *machine_delayed(struct machine *m)
{
    return m->delayed;
}

struct groups *machine_groups(struct machine *m)
{
    return m->groups;
}

void machine_counts(const struct machine *m, struct machine_counts *out)
{
    struct groups_totals totals = groups_totals(m->groups);
    uint64_t memberships = totals.members - totals.leaving;
    uint64_t hidden = bridge_incoming_totals(m).sessions; /* no client's */
    *out = (struct machine_counts){
        .sessions = m->sessions.count - hidden,
        .online = m->sessions.online,
        .durable_sessions = m->sessions.durable - hidden,
        .subscriptions = m->subs.subscriptions + memberships,
        .routes = m->subs.routes,
        .members = totals.members,
        .retained = retained_count(m->retained),
        .delayed = delayed_count(m->delayed),
        .bodies = bodies_count(m->bodies) + delayed_count(m->delayed),
        .body_bytes = bodies_bytes(m->bodies) + delayed_bytes(m->delayed),
        .queued = m->entries,
        .groups = groups_count(m->groups),
    };
}

/* ---- telling everything */

static int announce_filter(void *ctx, struct filter_node *node)
{
    struct machine *m = ctx;
    const struct filter *f = filter_node_value(node);
    if (f->told_durable || f->told_nodes != 0) {
        m->opt.events->route(m->opt.ctx, filter_text(f), f->told_nodes,
                             f->told_durable);
    }
    return 0;
}

void machine_announce(struct machine *m)
{
    (void)filter_index_foreach(m->subs.index, announce_filter, m);
    size_t cursor = 0;
    const struct group *g = NULL;
    while ((g = groups_next(m->groups, &cursor)) != NULL) {
        LIST_FOREACH_LINK (it, &g->members) {
            const struct group_member *gm =
                container_of(it, struct group_member, link);
            if (!gm->leaving) {
                m->opt.events->group_changed(m->opt.ctx, g, gm, true);
            }
        }
        if (g->member_count == g->leaving && g->durable) {
            m->opt.events->group_changed(m->opt.ctx, g, NULL, true);
        }
    }
    settings_announce(m);
}
