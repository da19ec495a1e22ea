#include "broker/state/ground/groups/departures.h"

#include "broker/state/ground/groups/internal.h"

#include <assert.h>

/* A group's messages are stored just after it becomes durable. A node whose
 * failure is noticed within this time may not have done so. */
#define SWITCH_MS 5000U

bool group_is_in_memory_by_default(const struct group *g)
{
    return !g->durable && !g->stream.reads && !share_never_lingers(&g->policy);
}

uint32_t departure_origin(uint64_t node, uint64_t incarnation)
{
    return (uint32_t)(incarnation << 8 | (node & UINT8_MAX));
}

/* A record's subject is the group's id, followed by its subscription. Its code
 * is the origin. */
static void record(const struct group *g, enum departure_kind kind,
                   uint32_t origin)
{
    assert((unsigned)kind < DEPARTURE_KINDS);
    struct groups *gs = g->groups;
    buf_clear(&gs->incident_name);
    buf_add_u64(&gs->incident_name, g->row.key);
    groups_full(&gs->incident_name, g);
    (void)event_table_note(&gs->departures[kind], DEPARTURES_MAX, origin,
                           buf_bytes(&gs->incident_name), 1, gs->now_ms);
}

/* This includes a group that is still durable after its policy was removed. */
static bool ends_with_members(const struct group *g)
{
    return !g->policy.declared && g->policy.linger_s == 0 && !g->stream.reads &&
           !g->policy.durable_by_default && !share_never_lingers(&g->policy);
}

static bool is_switching(const struct group *g)
{
    struct departure d;
    return departures_find(g->groups, DEPARTURE_SWITCH, g->row.key, &d) &&
           g->groups->now_ms < d.last_ms + SWITCH_MS;
}

void departures_note_switch(const struct group *g)
{
    record(g, DEPARTURE_SWITCH, 0);
}

static void note(const struct group_member *m, enum departure_kind kind,
                 uint32_t origin)
{
    struct group *g = m->group;
    if (m->qos == 0) {
        return;
    }
    if (group_is_in_memory_by_default(g) ||
        (kind <= DEPARTURE_ABRUPT && !m->durable && ends_with_members(g))) {
        record(g, kind, origin);
        if (kind == DEPARTURE_LAST) {
            (void)u64map_put(&g->groups->before_miss, g->row.key, g);
        }
    } else if (kind == DEPARTURE_NODE_FAILED && is_switching(g)) {
        /* The loss is only possible. */
        record(g, DEPARTURE_NODE_STOPPED, origin);
    }
}

void departures_note(const struct group_member *m, enum departure_kind kind)
{
    assert(kind < DEPARTURE_NODE_STOPPED);
    note(m, kind, 0);
}

void departures_note_miss(const struct group *g)
{
    if (u64map_remove(&g->groups->before_miss, g->row.key) != NULL) {
        record(g, DEPARTURE_MISS, 0);
    }
}

void departures_note_session(const struct list *memberships,
                             enum departure_kind kind, uint32_t origin)
{
    assert(kind >= DEPARTURE_ABRUPT);
    LIST_FOREACH_LINK (it, memberships) {
        const struct group_member *m =
            container_of(it, const struct group_member, session_link);
        bool others_get_all = m->qos == 1 && m->group->member_count > 1;
        departures_note(m, DEPARTURE_ABRUPT);
        if (kind == DEPARTURE_NODE_FAILED ||
            (kind == DEPARTURE_NODE_STOPPED && !others_get_all)) {
            note(m, kind, origin);
        }
    }
}

bool departures_at(const struct groups *gs, enum departure_kind kind,
                   size_t index, struct departure *out)
{
    if (index >= gs->departures[kind].count) {
        return false;
    }
    const struct event_record *e = &gs->departures[kind].v[index];
    struct reader subject = reader_of(buf_bytes(&e->subject));
    out->group = reader_u64(&subject);
    out->subscription = reader_bytes(&subject, reader_left(&subject));
    out->last_ms = e->last_ms;
    out->origin = e->code;
    return true;
}

bool departures_find(const struct groups *gs, enum departure_kind kind,
                     uint64_t group, struct departure *out)
{
    for (size_t i = 0; departures_at(gs, kind, i, out); i++) {
        if (out->group == group) {
            return true;
        }
    }
    return false;
}

bool departures_name(const struct groups *gs, uint64_t group, struct buf *out)
{
    const struct group *g = groups_get(gs, group);
    struct departure d;
    if (g != NULL && !share_never_lingers(&g->policy)) {
        groups_full(out, g);
        return true;
    }
    if (g == NULL && departures_find(gs, DEPARTURE_LAST, group, &d)) {
        buf_add(out, d.subscription.p, d.subscription.len);
        return true;
    }
    return false;
}

static bool has_member_on(const struct group *g, uint64_t node)
{
    LIST_FOREACH_LINK (it, &g->members) {
        if (container_of(it, const struct group_member, link)->node == node) {
            return true;
        }
    }
    return false;
}

bool departures_concern(const struct groups *gs, uint64_t node,
                        uint64_t incarnation)
{
    struct departure d;
    for (size_t i = 0; departures_at(gs, DEPARTURE_NODE_STOPPED, i, &d); i++) {
        if (d.origin == departure_origin(node, incarnation)) {
            return true;
        }
    }
    size_t cursor = 0;
    const struct group *g = NULL;
    while ((g = groups_next(gs, &cursor)) != NULL) {
        if ((group_is_in_memory_by_default(g) || ends_with_members(g)) &&
            has_member_on(g, node)) {
            return true;
        }
    }
    return false;
}

void departures_close(struct groups *gs)
{
    u64map_close(&gs->before_miss);
    for (size_t kind = 0; kind < DEPARTURE_KINDS; kind++) {
        event_table_close(&gs->departures[kind]);
    }
}
