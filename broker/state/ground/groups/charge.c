#include "broker/state/ground/groups/charge.h"

#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/internal.h"

static struct holdings *holdings_of(const struct group *g)
{
    return rows_holdings(g->groups->rows);
}

static void set_counted(struct group *g, bool counted)
{
    struct group_charge *c = &g->charge;
    struct holdings *hs = holdings_of(g);
    int64_t sign = (int64_t)counted - (int64_t)c->counted;
    bool reads = stream_is_named_by(g->filter);
    c->counted = counted;
    if (c->creator != NULL) {
        size_t bytes = GROUP_PRICE_BYTES +
                       GROUP_NAME_COPIES * (g->name.len + g->filter.len);
        holdings_add(hs, c->creator, USE_MEMORY, sign * (int64_t)bytes);
        holdings_add(hs, c->creator, USE_READERS, reads ? sign : 0);
    }
    if (c->holder != NULL && !reads) {
        holdings_add(hs, c->holder, USE_RECEIVERS, sign);
    }
}

bool group_is_in_topics_of(const struct group *g, const struct holder *login)
{
    const struct groups_events *events = &g->groups->events;
    return events->has_topic != NULL &&
           events->has_topic(events->ctx, login, g->filter);
}

static bool stays_with_creator(const struct group *g)
{
    if (g->groups->level >= TENANT_TOPICS_LEVEL && !g->charge.keeps_tenant &&
        !group_is_in_topics_of(g, g->charge.creator)) {
        return false;
    }
    return g->groups->level >= TENANT_GROUPS_LEVEL && !g->policy.sink &&
           !g->policy.stream && !g->charge.standalone &&
           holder_id_of(holder_tenant(g->charge.creator)).kind == HOLDER_TENANT;
}

static struct holder *acquire_holder(const struct group *g)
{
    if (g->policy.tenant.len > 0) {
        return holdings_acquire(
            holdings_of(g),
            (struct holder_id){HOLDER_TENANT, g->policy.tenant});
    }
    bool built_in = g->policy.stream && stream_is_named_by(g->filter);
    if (!g->policy.declared || built_in || stays_with_creator(g)) {
        return holder_ref(g->charge.creator);
    }
    struct buf name = {0};
    groups_full(&name, g);
    struct holder *h = holdings_acquire(
        holdings_of(g), (struct holder_id){HOLDER_GROUP, buf_bytes(&name)});
    buf_close(&name);
    return h;
}

static void move_lanes(struct group *g)
{
    for (struct lane *lane = group_next_lane(g, NULL); lane != NULL;
         lane = group_next_lane(g, lane)) {
        lane_set_holder(lane, g->charge.holder);
    }
    if (g->stream.lane != NULL) {
        lane_set_holder(g->stream.lane, g->charge.holder);
    }
}

void group_charge_review(struct group *g)
{
    struct holder *old = g->charge.holder;
    set_counted(g, false);
    g->charge.holder = acquire_holder(g);
    set_counted(g, true);
    if (g->charge.holder != old) {
        move_lanes(g);
    }
    holdings_release(holdings_of(g), old);
}

void groups_mark_standalone(struct groups *gs)
{
    size_t cursor = 0;
    struct group *g = NULL;
    while ((g = groups_next(gs, &cursor)) != NULL) {
        if (g->policy.declared && g->charge.creator != NULL) {
            rows_touch(gs->rows, &g->row);
            g->charge.standalone = true;
        }
    }
}

void groups_keep_tenants(struct groups *gs)
{
    size_t cursor = 0;
    struct group *g = NULL;
    while ((g = groups_next(gs, &cursor)) != NULL) {
        if (g->policy.declared && g->policy.tenant.len == 0 &&
            stays_with_creator(g)) {
            rows_touch(gs->rows, &g->row);
            g->charge.keeps_tenant = true;
        }
    }
}

void groups_review_tenants(struct groups *gs)
{
    size_t cursor = 0;
    struct group *g = NULL;
    while (gs->level >= TENANT_GROUPS_LEVEL &&
           (g = groups_next(gs, &cursor)) != NULL) {
        if (g->policy.declared && g->charge.creator != NULL) {
            group_charge_review(g);
        }
    }
}

static void remember_consumer(struct group *g, struct holder *consumer)
{
    struct holder *old = g->charge.consumer;
    if (g->groups->level >= TENANT_TOPICS_LEVEL && consumer != old &&
        (group_is_in_topics_of(g, consumer) ||
         !group_is_in_topics_of(g, old))) {
        rows_touch(g->groups->rows, &g->row);
        g->charge.consumer = holder_ref(consumer);
        holdings_release(holdings_of(g), old);
    }
}

void group_note_consumer(struct group *g, struct holder_id user)
{
    struct group_charge *c = &g->charge;
    struct holdings *hs = holdings_of(g);
    if (!holdings_is_stored(hs)) {
        return;
    }
    struct holder *consumer = holdings_acquire(hs, user);
    remember_consumer(g, consumer);
    if (c->creator == NULL) {
        rows_touch(g->groups->rows, &g->row);
        set_counted(g, false);
        c->creator = holder_ref(consumer);
        group_charge_review(g);
    } else if (!c->has_other_tenant &&
               holder_tenant(consumer) != holder_tenant(c->creator)) {
        rows_touch(g->groups->rows, &g->row);
        c->has_other_tenant = true;
    }
    holdings_release(hs, consumer);
}

bool group_serves_other_tenant(const struct group *g)
{
    return g != NULL && g->charge.has_other_tenant &&
           g->charge.holder == g->charge.creator;
}

void group_charge_close(struct group *g)
{
    set_counted(g, false);
    holdings_release(holdings_of(g), g->charge.holder);
    holdings_release(holdings_of(g), g->charge.creator);
    holdings_release(holdings_of(g), g->charge.consumer);
}
