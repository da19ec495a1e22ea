/* How a message that takes the log finds its receivers. A publish to n
 * durable sessions makes n queue entries: fan-out is the one thing that may
 * take an apply beyond 1,000 rows. */
#include "broker/state/routing/route.h"

#include "base/counter.h"
#include "base/hash.h"
#include "base/mem.h"
#include "broker/state/model/backlog_private.h"

#include <stdlib.h>

/* A message on its way; the body is made when the first receiver needs it. */
struct routing {
    struct machine *m;
    struct message *msg;
    uint64_t id;
    struct route_context context;
    bool accepted; /* acknowledged earlier: there is no publisher to refuse */
    struct body *body;
    struct body *upgraded; /* a QoS 0 message at QoS 1, for sinks */
    bool matched; /* a receiver that all replicas know has it */
    bool missed;  /* a queue was at its bound */
    uint8_t reason;
};

static struct body *body_of(struct routing *r)
{
    if (r->body == NULL) {
        r->body = body_add(r->m->bodies, r->id, r->msg);
    }
    return r->body;
}

struct message *machine_restamp(const struct machine *m,
                                const struct message *msg, uint32_t expiry_s)
{
    struct message_parts parts = message_parts_of(msg);
    parts.published_ms = m->at.stamp_ms;
    parts.expires_ms = machine_expires(m, expiry_s);
    return message_create(&parts);
}

/* ---- retained */

/* At a limit the message is routed all the same, but the publisher hears that
 * it is not kept. A topic that has one already may change it. */
static bool retained_full(const struct machine *m, const struct message *msg)
{
    const struct retained_item *old =
        retained_get(m->retained, message_topic(msg));
    const struct machine_limits *l = &m->limits;
    if (l->retained_max != 0 && old == NULL &&
        retained_count(m->retained) >= l->retained_max) {
        return true;
    }
    size_t gone = old == NULL ? 0 : message_size(old->body->message);
    return l->retained_bytes_max != 0 &&
           retained_bytes(m->retained) - gone + message_size(msg) >
               l->retained_bytes_max;
}

static void route_retained(struct routing *r)
{
    struct machine *m = r->m;
    if (!r->msg->retain) {
        return;
    }
    struct bytes topic = message_topic(r->msg);
    if (r->msg->payload_len == 0) {
        (void)retained_clear(m->retained, topic); /* [MQTT-3.3.1-6] */
        return;
    }
    if (retained_full(m, r->msg)) {
        machine_dropped(m, COUNTER_DROPPED_QUOTA, 1);
        r->reason = REASON_QUOTA_EXCEEDED;
        return;
    }
    retained_set(m->retained, r->id, body_of(r), m->at.index);
}

/* ---- durable sessions */

static void hits_reserve(struct machine *m, size_t need)
{
    if (need > m->hits_cap) {
        m->hits = mem_grow(m->hits, &m->hits_cap, need,
                           sizeof(struct subscription *));
    }
}

static int hit_compare(const void *a, const void *b)
{
    const struct subscription *x = *(struct subscription *const *)a;
    const struct subscription *y = *(struct subscription *const *)b;
    if (x->session != y->session) {
        return x->session->row.key < y->session->row.key ? -1 : 1;
    }
    return x->row.key < y->row.key ? -1 : x->row.key > y->row.key;
}

/* All subscriptions that match, by session and then by age. */
static size_t hits_collect(struct routing *r)
{
    struct machine *m = r->m;
    size_t n = 0;
    size_t filters = 0;
    for (size_t i = 0; i < m->matches.count; i++) {
        const struct filter *f = filter_node_value(m->matches.nodes[i]);
        size_t before = n;
        hits_reserve(m, n + f->sub_count);
        for (uint32_t k = 0; k < f->sub_count; k++) {
            struct subscription *sub = f->subs[k];
            /* [MQTT-3.8.3-3] */
            bool own = sub->no_local && r->msg->origin == sub->session->row.key;
            if (!own && !sub->session->ended) {
                m->hits[n++] = sub;
            }
        }
        filters += n > before;
    }
    if (filters > 1) {
        qsort(m->hits, n, sizeof(struct subscription *), hit_compare);
    }
    return n;
}

/* One copy per session: at the highest QoS of what matches [MQTT-3.3.4-2],
 * with all its identifiers [MQTT-3.3.4-4]. Returns behind its hits. */
static size_t route_session(struct routing *r, size_t from, size_t end)
{
    struct machine *m = r->m;
    struct session *s = m->hits[from]->session;
    uint8_t granted = 0;
    bool as_published = false;
    size_t ids = 0;
    size_t at = from;
    for (; at < end && m->hits[at]->session == s; at++) {
        const struct subscription *sub = m->hits[at];
        granted = sub->qos > granted ? sub->qos : granted;
        as_published |= sub->retain_as_published;
        if (sub->subscription_id == 0) {
            continue;
        }
        if (ids == m->subscription_ids_cap) {
            m->subscription_ids =
                mem_grow(m->subscription_ids, &m->subscription_ids_cap, ids + 1,
                         sizeof *m->subscription_ids);
        }
        m->subscription_ids[ids++] = sub->subscription_id;
    }
    if (granted == 0) {
        return at; /* the owner's node serves it, while there is one */
    }
    const struct queue_new n = {
        .body = body_of(r),
        .qos = r->msg->qos < granted ? r->msg->qos : granted,
        .retain = as_published && r->msg->retain,
        .subscription_ids = m->subscription_ids,
        .subscription_id_count = ids,
        .accepted = r->accepted && session_online(m, s),
    };
    bool queued = queue_append(m, s, &n) || machine_level(m) < 2;
    r->matched |= queued;
    r->missed |= !queued;
    return at;
}

static void route_sessions(struct routing *r)
{
    if (r->msg->qos == 0) {
        return;
    }
    size_t n = hits_collect(r);
    for (size_t at = 0; at < n;) {
        at = route_session(r, at, n);
    }
}

/* ---- groups */

static int id_compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a;
    uint64_t y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

static size_t groups_collect(struct machine *m)
{
    size_t n = 0;
    for (size_t i = 0; i < m->matches.count; i++) {
        const struct filter *f = filter_node_value(m->matches.nodes[i]);
        if (n + f->group_count > m->group_ids_cap) {
            m->group_ids = mem_grow(m->group_ids, &m->group_ids_cap,
                                    n + f->group_count, sizeof *m->group_ids);
        }
        for (uint32_t k = 0; k < f->group_count; k++) {
            m->group_ids[n++] = f->groups[k];
        }
    }
    if (n > 1) {
        qsort(m->group_ids, n, sizeof *m->group_ids, id_compare);
    }
    return n;
}

/* The same in every life of the log: it need not know the publisher's session
 * (a transient one on a cluster of one). */
static struct group_origin origin_of(const struct routing *r)
{
    const struct machine *m = r->m;
    uint64_t origin = r->msg->origin;
    const struct session *s =
        (origin & MACHINE_VOLATILE_BIT) != 0 ? NULL : session_by_id(m, origin);
    struct bytes id = r->context.publisher;
    if (id.len == 0 && s != NULL) {
        id = session_text(s, SESSION_CLIENT_ID);
    }
    if (id.len == 0) {
        id = bytes_of((const uint8_t *)&r->msg->origin, sizeof origin);
    }
    return (struct group_origin){.node = m->at.node,
                                 .publisher = (uint32_t)machine_identity(id)};
}

/* A sink stores QoS 0 messages too, as QoS 1. Their publishers cannot be
 * refused, so a full disk drops them. */
static void route_qos0_to_sink(struct routing *r, struct group *g,
                               const struct group_origin *origin)
{
    struct machine *m = r->m;
    if (!r->accepted && backlog_disk_is_full(m) &&
        backlog_blocks_group(m, g)) {
        g->counts.dropped[GROUP_DROP_FULL]++;
        machine_group_dropped(m, g, COUNTER_DELIVERY_DROPPED_BACKLOG_FULL, 1);
        return;
    }
    if (r->upgraded == NULL) {
        struct message_parts parts = message_parts_of(r->msg);
        parts.qos = 1;
        struct message *msg = message_create(&parts);
        r->upgraded = body_add(m->bodies, machine_new_id(m), msg);
        message_unref(msg);
    }
    r->matched |=
        backlog_enqueue_group(m, g, r->upgraded, origin, r->accepted) ==
        BACKLOG_QUEUED;
}

static void route_group(struct routing *r, struct group *g,
                        const struct group_origin *origin)
{
    struct machine *m = r->m;
    /* No publisher could repeat a message that was accepted earlier, so it
     * waits for its acknowledgement in a transient group as well. */
    bool queues = g->durable || (r->accepted && g->member_count > 0);
    if (queues && r->msg->qos > 0) {
        enum backlog_outcome outcome =
            backlog_enqueue_group(m, g, body_of(r), origin, r->accepted);
        r->matched |= outcome == BACKLOG_QUEUED;
        r->missed |= outcome != BACKLOG_QUEUED;
        if (outcome == BACKLOG_REJECTED) {
            r->reason = REASON_QUOTA_EXCEEDED;
        }
        return;
    }
    struct group_member *gm =
        groups_pick(m->groups, g, r->msg, origin, m->live, hash_u64(r->id));
    if (gm == NULL) {
        machine_dropped(m, COUNTER_SHARED_NO_MEMBER, 1);
        return;
    }
    r->matched = true;
    if (machine_is_self(m, gm->node)) {
        m->opt.events->group_deliver(m->opt.ctx, gm, 0, r->msg, false);
    }
}

static void route_groups(struct routing *r)
{
    struct machine *m = r->m;
    size_t n = groups_collect(m);
    struct group_origin origin = {0};
    if (n > 0) {
        origin = origin_of(r);
    }
    for (size_t i = 0; i < n; i++) {
        struct group *g = groups_get(m->groups, m->group_ids[i]);
        if (g == NULL || g->row.key == r->context.skip_group) {
            continue;
        }
        if (g->policy.sink && r->msg->qos == 0) {
            route_qos0_to_sink(r, g, &origin);
        } else {
            route_group(r, g, &origin);
        }
    }
    if (r->upgraded != NULL) {
        body_unref(m->bodies, r->upgraded);
    }
}

static bool anyone_interested(const struct machine *m)
{
    for (size_t i = 0; i < m->matches.count; i++) {
        const struct filter *f = filter_node_value(m->matches.nodes[i]);
        if ((f->nodes & m->live) != 0) {
            return true;
        }
    }
    return false;
}

/* m->matches are the message's, here and in meets_limit(). */
static void route(struct routing *r)
{
    struct machine *m = r->m;
    route_retained(r);
    r->matched = anyone_interested(m);
    route_sessions(r);
    route_groups(r);
    bool local = m->opt.events->publish(m->opt.ctx, r->msg, m->at.index);
    if (r->body != NULL) {
        body_unref(m->bodies, r->body);
    }
    if (r->reason == REASON_SUCCESS && !r->matched && !local) {
        r->reason = REASON_NO_MATCHING_SUBSCRIBERS;
    }
}

bool machine_route(struct machine *m, struct message *msg, uint64_t id,
                   struct route_context context)
{
    struct routing r = {.m = m,
                        .msg = msg,
                        .id = id,
                        .context = context,
                        .accepted = machine_level(m) >= 2};
    filter_index_match(m->subs.index, message_topic(msg), &m->matches);
    route(&r);
    return r.matched;
}

void machine_note_wanted(const struct machine *m, uint64_t id,
                         struct bytes topic, struct buf *list)
{
    if (m->opt.is_wanted != NULL && m->opt.is_wanted(m->opt.ctx, topic)) {
        buf_add_uvarint(list, id);
    }
}

/* The list is in the order of publishing, so the search goes on from the last
 * id that was found. */
bool machine_is_wanted(struct bytes *wanted, uint64_t id)
{
    struct reader r = reader_of(*wanted);
    while (!r.failed && reader_left(&r) > 0) {
        if (reader_uvarint(&r) == id && !r.failed) {
            *wanted = reader_bytes(&r, reader_left(&r));
            return true;
        }
    }
    return false;
}

/* ---- a message whose publisher waits for the result */

/* Is the disk full, and would a queue that may use all of it need a lane? */
static bool needs_full_disk(struct routing *r)
{
    struct machine *m = r->m;
    if (!backlog_disk_is_full(m)) {
        return false;
    }
    bool needs = false;
    for (size_t i = hits_collect(r); i-- > 0 && !needs;) {
        needs = m->hits[i]->qos > 0 &&
                backlog_blocks_session(m, m->hits[i]->session);
    }
    for (size_t i = groups_collect(m); i-- > 0 && !needs;) {
        const struct group *g = groups_get(m->groups, m->group_ids[i]);
        needs = g != NULL && backlog_blocks_group(m, g);
    }
    return needs;
}

/* Must the message be refused as a whole? Counted if so. From level 2 on, a
 * full group or disk always demands that: a publisher that repeats the message
 * must not double it for the other receivers. */
static bool meets_limit(struct routing *r, bool whole)
{
    struct machine *m = r->m;
    const struct message *msg = r->msg;
    bool queued = machine_level(m) >= 2 && msg->qos > 0;
    if (queued && needs_full_disk(r)) {
        machine_dropped(m, COUNTER_DROPPED_STORAGE_FULL, 1);
        return true;
    }
    bool met =
        whole && msg->retain && msg->payload_len > 0 && retained_full(m, msg);
    size_t n = whole || queued ? groups_collect(m) : 0;
    for (size_t i = 0; i < n && !met; i++) {
        struct group *g = groups_get(m->groups, m->group_ids[i]);
        /* A consumer that is ready takes it even if it is too large to wait. */
        bool ready =
            !whole && g != NULL && g->ready.count > 0 && group_waiting(g) == 0;
        met = g != NULL && !ready && groups_reject(g, msg);
    }
    if (met) {
        machine_dropped(m, COUNTER_DROPPED_QUOTA, 1);
    }
    return met;
}

struct route_result machine_route_new(struct machine *m, struct message *msg,
                                      uint64_t id, struct route_context context,
                                      bool whole)
{
    filter_index_match(m->subs.index, message_topic(msg), &m->matches);
    struct routing r = {.m = m, .msg = msg, .id = id, .context = context};
    if (meets_limit(&r, whole)) {
        return (struct route_result){.reason = REASON_QUOTA_EXCEEDED};
    }
    route(&r);
    return (struct route_result){
        .reason = r.reason, .routed = true, .missed = r.missed};
}

uint8_t machine_route_group(struct machine *m, struct message *msg, uint64_t id,
                            struct group *g)
{
    struct routing r = {
        .m = m, .msg = msg, .id = id, .accepted = machine_level(m) >= 2};
    const struct group_origin origin = origin_of(&r);
    route_group(&r, g, &origin);
    if (r.body != NULL) {
        body_unref(m->bodies, r.body);
    }
    return r.reason;
}
