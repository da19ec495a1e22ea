#include "broker/route/router.h"

#include "base/hashmap.h"
#include "base/mem.h"
#include "broker/mqtt/share.h"
#include "broker/mqtt/stream_filter.h"
#include "broker/mqtt/topic.h"
#include "broker/route/exchange.h"
#include "broker/route/router_group.h"

#include <assert.h>
#include <string.h>

/* Where a group hangs. */
struct group_place {
    struct router_group *group;
    struct filter_node *node;
};

struct router {
    unsigned worker;
    uint64_t self_node; /* 0: not known yet */
    uint64_t generation;
    struct filter_index *index;
    size_t names; /* in the index that are no filters of messages */
    size_t transients[3]; /* by QoS */
    struct u64map groups; /* id -> struct group_place * */
    struct u64map streams; /* the same, for the groups of streams */
    /* Of all filters. They only count in durable_groups, so that they cost a
     * message nothing. */
    struct router_group *leftovers;
    struct filter_matches found;
    struct router_match match;
    struct router_entry **entries; /* of match */
    size_t entries_cap;
};

static struct router_entry *entry_of(struct filter_node *node)
{
    return filter_node_value(node);
}

struct router *router_create(unsigned worker, uint64_t self_node)
{
    assert(worker < EXCHANGE_WORKERS_MAX && self_node < 64);
    struct router *r = mem_zalloc(1, sizeof *r);
    r->worker = worker;
    r->self_node = self_node;
    r->generation = 1;
    r->index = filter_index_create(sizeof(struct router_entry));
    return r;
}

void router_set_node(struct router *r, uint64_t self_node)
{
    assert(self_node < 64);
    r->self_node = self_node;
    r->generation++;
}

static uint64_t other_nodes(const struct router *r, uint64_t nodes)
{
    /* Bit 0 is no node, so that an unknown own id takes nothing away. */
    return nodes & ~(UINT64_C(1) << r->self_node);
}

static uint64_t other_workers(const struct router *r, uint64_t workers)
{
    return workers & ~(UINT64_C(1) << r->worker);
}

static void groups_free(struct router_group *next)
{
    while (next != NULL) {
        struct router_group *g = next;
        next = g->next;
        router_group_free(g);
    }
}

static void entry_close(struct router_entry *e)
{
    if (e->receiver_count > 1) {
        mem_free(e->many.v);
    }
    groups_free(e->groups);
}

static int close_one(void *ctx, struct filter_node *node)
{
    entry_close(entry_of(node));
    return 0;
}

void router_destroy(struct router *r)
{
    if (r == NULL) {
        return;
    }
    (void)filter_index_foreach(r->index, close_one, NULL); /* never stops */
    filter_index_destroy(r->index);
    groups_free(r->leftovers);
    size_t cursor = 0;
    uint64_t id = 0;
    struct group_place *place = NULL;
    while ((place = u64map_next(&r->groups, &cursor, &id)) != NULL) {
        mem_free(place);
    }
    u64map_close(&r->groups);
    u64map_close(&r->streams);
    filter_matches_close(&r->found);
    mem_free(r->entries);
    mem_free(r);
}

/* Removes the entry when nothing is left in it. */
static void drop_if_empty(struct router *r, struct filter_node *node)
{
    const struct router_entry *e = entry_of(node);
    if (e->receiver_count == 0 && e->nodes == 0 && e->workers == 0 &&
        e->groups == NULL && e->durable_groups == 0 && !e->durable) {
        filter_index_remove(r->index, node);
    }
}

/* ---- receivers of this worker: one lies in the entry, more in an array */

static uint32_t needs_log(const struct router_receiver *receiver)
{
    return receiver->durable && receiver->qos > 0 ? 1 : 0;
}

static bool durable_here(const struct router_entry *e)
{
    return (e->receiver_count > 1 ? e->many.durable : needs_log(&e->one)) > 0;
}

static struct router_receiver *receiver_at(struct router_entry *e, uint32_t at)
{
    assert(at < e->receiver_count);
    return e->receiver_count > 1 ? &e->many.v[at] : &e->one;
}

static void receiver_set(struct router_entry *e, uint32_t at,
                         struct router_receiver receiver)
{
    struct router_receiver *place = receiver_at(e, at);
    if (e->receiver_count > 1) {
        e->many.durable += needs_log(&receiver) - needs_log(place);
    }
    *place = receiver;
}

static void receivers_resize(struct router_entry *e, uint32_t cap)
{
    e->many.v = mem_realloc(e->many.v, cap * sizeof *e->many.v);
    e->many.cap = cap;
}

static void receivers_push(struct router_entry *e,
                           struct router_receiver receiver)
{
    if (e->receiver_count == 1) {
        struct router_receiver first = e->one;
        e->many.v = NULL;
        e->many.durable = needs_log(&first);
        receivers_resize(e, 4);
        e->many.v[0] = first;
    } else if (e->receiver_count > 1 && e->receiver_count == e->many.cap) {
        assert(e->many.cap <= UINT32_MAX / 2);
        receivers_resize(e, e->many.cap * 2);
    }
    uint32_t at = e->receiver_count++;
    *receiver_at(e, at) = (struct router_receiver){0};
    receiver_set(e, at, receiver);
}

static void receivers_pop(struct router_entry *e)
{
    receiver_set(e, e->receiver_count - 1, (struct router_receiver){0});
    e->receiver_count--;
    if (e->receiver_count == 1) {
        struct router_receiver *v = e->many.v;
        e->one = v[0];
        mem_free(v);
    } else if (e->receiver_count > 1 && e->many.cap > 4 &&
               e->receiver_count <= e->many.cap / 4) {
        receivers_resize(e, e->many.cap / 2);
    }
}

/* ---- subscriptions */

static struct router_entry *entry_at(const struct router *r,
                                     const struct router_place *place)
{
    return entry_of(filter_node_at(r->index, place->filter));
}

bool router_is_name(struct bytes full)
{
    struct topic_filter parsed;
    return full.p[0] == '$' && topic_filter_parse(&parsed, full) == 0 &&
           topic_filter_joins(&parsed);
}

static void place_push(struct router_subscriber *s, struct router_place place)
{
    if (s->count == s->cap) {
        s->cap += s->cap / 2 + 1;
        s->places = mem_realloc(s->places, s->cap * sizeof *s->places);
    }
    s->places[s->count++] = place;
}

static void place_remove(const struct router *r, struct router_subscriber *s,
                         uint32_t number)
{
    uint32_t last = --s->count;
    if (number != last) {
        struct router_place moved = s->places[last];
        s->places[number] = moved;
        receiver_at(entry_at(r, &moved), moved.position)->number =
            number & ROUTER_SUBSCRIPTIONS_MAX;
    }
    if (last == 0) {
        mem_free(s->places);
        *s = (struct router_subscriber){0};
    }
}

bool router_add(struct router *r, struct bytes full,
                struct router_subscriber *s, const struct router_receiver *o)
{
    assert(s->count < ROUTER_SUBSCRIPTIONS_MAX);
    struct filter_node *node = filter_index_add(r->index, full);
    struct router_entry *e = entry_of(node);
    struct router_receiver receiver = *o;
    receiver.subscriber = s;
    receiver.number = s->count & ROUTER_SUBSCRIPTIONS_MAX;
    place_push(s, (struct router_place){.filter = node->ref,
                                        .position = e->receiver_count});
    receivers_push(e, receiver);
    r->generation++;
    bool name = router_is_name(full);
    bool first = e->receiver_count == 1;
    r->names += name && first;
    r->transients[o->qos] += !name && !o->durable;
    return first && !name;
}

bool router_remove(struct router *r, struct router_subscriber *s,
                   uint32_t number)
{
    assert(number < s->count);
    struct router_place place = s->places[number];
    struct filter_node *node = filter_node_at(r->index, place.filter);
    struct router_entry *e = entry_of(node);
    bool name = router_is_name(filter_node_filter(r->index, node));
    const struct router_receiver *old = receiver_at(e, place.position);
    r->transients[old->qos] -= !name && !old->durable;
    struct router_receiver last = *receiver_at(e, e->receiver_count - 1);
    last.subscriber->places[last.number].position = place.position;
    receiver_set(e, place.position, last);
    receivers_pop(e);
    place_remove(r, s, number);
    r->generation++;
    if (e->receiver_count > 0) {
        return false;
    }
    r->names -= name;
    drop_if_empty(r, node);
    return !name;
}

uint32_t router_find(const struct router *r, const struct router_subscriber *s,
                     struct bytes full)
{
    struct filter_node *node = filter_index_get(r->index, full);
    if (node == NULL) {
        return ROUTER_NONE;
    }
    const struct router_entry *e = entry_of(node);
    if (s->count < e->receiver_count) {
        for (uint32_t i = 0; i < s->count; i++) {
            if (s->places[i].filter == node->ref) {
                return i;
            }
        }
        return ROUTER_NONE;
    }
    const struct router_receiver *v = router_receivers(e);
    for (uint32_t i = 0; i < e->receiver_count; i++) {
        if (v[i].subscriber == s) {
            return v[i].number;
        }
    }
    return ROUTER_NONE;
}

const struct router_receiver *
router_subscription(const struct router *r, const struct router_subscriber *s,
                    uint32_t number, struct bytes *full)
{
    assert(number < s->count);
    struct filter_node *node =
        filter_node_at(r->index, s->places[number].filter);
    if (full != NULL) {
        *full = filter_node_filter(r->index, node);
    }
    return receiver_at(entry_of(node), s->places[number].position);
}

void router_change(struct router *r, struct router_subscriber *s,
                   uint32_t number, const struct router_receiver *o)
{
    struct bytes full;
    const struct router_receiver *old =
        router_subscription(r, s, number, &full);
    if (!router_is_name(full)) {
        r->transients[old->qos] -= !old->durable;
        r->transients[o->qos] += !o->durable;
    }
    struct router_receiver receiver = *o;
    receiver.subscriber = s;
    receiver.number = number & ROUTER_SUBSCRIPTIONS_MAX;
    receiver_set(entry_at(r, &s->places[number]), s->places[number].position,
                 receiver);
    r->generation++;
}

/* ---- what the cluster thread tells */

static void update_filter(struct router *r, const struct exchange_route *route)
{
    uint64_t nodes = other_nodes(r, route->nodes);
    uint64_t workers = other_workers(r, route->workers);
    bool wanted = nodes != 0 || workers != 0 || route->durable;
    struct filter_node *node = wanted
                                   ? filter_index_add(r->index, route->filter)
                                   : filter_index_get(r->index, route->filter);
    if (node == NULL) {
        return;
    }
    struct router_entry *e = entry_of(node);
    e->nodes = nodes;
    e->workers = workers;
    e->durable = route->durable;
    drop_if_empty(r, node);
}

static void group_link(struct router_group **place, struct router_group *g)
{
    g->next = *place;
    g->place = place;
    if (g->next != NULL) {
        g->next->place = &g->next;
    }
    *place = g;
}

static void group_unlink(struct router_group *g)
{
    *g->place = g->next;
    if (g->next != NULL) {
        g->next->place = g->place;
    }
}

static struct group_place *group_add(struct router *r,
                                     const struct exchange_route *route)
{
    struct group_place *place = mem_alloc(sizeof *place);
    place->node = filter_index_add(r->index, route->filter);
    place->group = router_group_create(route->group);
    group_link(&entry_of(place->node)->groups, place->group);
    (void)u64map_put(&r->groups, route->group, place); /* it is new */
    return place;
}

static void group_remove(struct router *r, struct group_place *place)
{
    group_unlink(place->group);
    (void)u64map_remove(&r->groups, place->group->id); /* it is `place` */
    (void)u64map_remove(&r->streams, place->group->id);
    router_group_free(place->group);
    mem_free(place);
}

/* A filter's sinks come before its other groups, so that a match looks at the
 * first one only. */
static void sort_group(struct router *r, struct router_entry *e,
                       struct router_group *g)
{
    struct router_group **place = g->leftover ? &r->leftovers : &e->groups;
    group_unlink(g);
    while (!g->sink && *place != NULL && (*place)->sink) {
        place = &(*place)->next;
    }
    group_link(place, g);
}

static void update_group(struct router *r, const struct exchange_route *route)
{
    struct group_place *place = u64map_get(&r->groups, route->group);
    bool is_new = place == NULL;
    if (is_new) {
        if (route->kind == EXCHANGE_ROUTE_LEAVE) {
            return;
        }
        place = group_add(r, route);
    }
    struct filter_node *node = place->node;
    struct router_entry *e = entry_of(node);
    bool was_sink = place->group->sink;
    bool was_leftover = place->group->leftover;
    e->durable_groups -= place->group->durable;
    router_group_settings(place->group, route);
    e->durable_groups += place->group->durable;
    if (route->stream) {
        (void)u64map_put(&r->streams, route->group, place);
    } else {
        (void)u64map_remove(&r->streams, route->group);
    }
    if (is_new || place->group->sink != was_sink ||
        place->group->leftover != was_leftover) {
        sort_group(r, e, place->group);
    }
    if (route->kind == EXCHANGE_ROUTE_JOIN) {
        router_group_join(place->group, route);
    } else if (route->kind == EXCHANGE_ROUTE_LEAVE) {
        router_group_leave(place->group, route->member);
    }
    if (place->group->member_count == 0 && !place->group->durable) {
        group_remove(r, place);
    }
    drop_if_empty(r, node);
}

void router_update(struct router *r, const struct exchange_routes *changes)
{
    for (size_t i = 0; i < changes->count; i++) {
        const struct exchange_route *route = &changes->v[i];
        if (route->kind == EXCHANGE_ROUTE_FILTER) {
            update_filter(r, route);
        } else {
            update_group(r, route);
        }
    }
    r->generation++;
}

/* ---- matching */

static inline const struct router_match *summarize_found(struct router *r)
{
    size_t count = r->found.count;
    struct router_match m = {.count = count};
    if (count > r->entries_cap) {
        r->entries = mem_grow(r->entries, &r->entries_cap, count,
                              sizeof(struct router_entry *));
    }
    for (size_t i = 0; i < count; i++) {
        struct router_entry *e = entry_of(r->found.nodes[i]);
        r->entries[i] = e;
        m.nodes |= e->nodes;
        m.workers |= e->workers;
        m.durable |= e->durable || e->durable_groups > 0 || durable_here(e);
        if (e->groups != NULL) {
            m.groups = true;
            m.sink |= e->groups->sink;
        }
        if (e->receiver_count > 0) {
            m.only = m.receivers ? NULL : e;
            m.receivers = true;
        }
    }
    /* An entry may be older than the knowledge of our own id. */
    m.nodes = other_nodes(r, m.nodes);
    m.entries = r->entries;
    r->match = m;
    return &r->match;
}

const struct router_match *router_match(struct router *r, struct bytes topic)
{
    filter_index_match(r->index, topic, &r->found);
    return summarize_found(r);
}

const struct router_match *router_rematch(struct router *r, struct bytes topic)
{
    filter_index_rematch(r->index, topic, &r->found);
    return summarize_found(r);
}

void router_prefetch(const struct router *r, const struct bytes *topics,
                     size_t count)
{
    filter_index_prefetch(r->index, topics, count);
}

uint64_t router_generation(const struct router *r)
{
    return r->generation;
}

size_t router_filters(const struct router *r)
{
    return filter_index_count(r->index) - r->names;
}

size_t router_transients(const struct router *r)
{
    return r->transients[0] + r->transients[1] + r->transients[2];
}

size_t router_transients_at(const struct router *r, uint8_t qos)
{
    assert(qos <= 2);
    return r->transients[qos];
}

const struct router_member *router_pick(const struct router *r,
                                        const struct router_group *g,
                                        const struct router_choice *c)
{
    return router_group_pick(g, r->self_node, c);
}

struct bytes router_stream_filter(const struct router *r, struct bytes name)
{
    size_t cursor = 0;
    uint64_t id = 0;
    const struct group_place *place = NULL;
    while ((place = u64map_next(&r->streams, &cursor, &id)) != NULL) {
        const size_t prefix = sizeof STREAM_GROUP_PREFIX - 1;
        struct topic_filter t;
        if (topic_filter_parse(&t, buf_bytes(&place->group->full)) == 0 &&
            bytes_equal(bytes_of(t.group.p + prefix, t.group.len - prefix),
                        name)) {
            return t.filter;
        }
    }
    return (struct bytes){0};
}

bool router_has_transient_member(const struct router *r)
{
    size_t cursor = 0;
    uint64_t id = 0;
    const struct group_place *place = NULL;
    while ((place = u64map_next(&r->groups, &cursor, &id)) != NULL) {
        const struct router_group *g = place->group;
        for (size_t i = 0; !g->durable && i < g->member_count; i++) {
            if (g->members[i].node == r->self_node && g->members[i].qos > 0) {
                return true;
            }
        }
    }
    return false;
}

const struct router_group *router_group(const struct router *r, uint64_t id)
{
    const struct group_place *place = u64map_get(&r->groups, id);
    return place == NULL ? NULL : place->group;
}

const struct router_member *router_member_here(const struct router *r,
                                               const struct router_group *g,
                                               uint64_t preferred)
{
    return router_group_here(g, r->self_node, preferred);
}

const struct router_member *router_member_arrived(const struct router *r,
                                                  const struct router_group *g,
                                                  uint64_t preferred)
{
    return g->strategy == SHARE_LEAST_INFLIGHT
               ? router_group_least(g, r->self_node, preferred)
               : router_group_here(g, r->self_node, preferred);
}
