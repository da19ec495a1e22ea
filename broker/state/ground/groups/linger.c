#include "broker/state/ground/groups/linger.h"

#include "broker/state/ground/groups/internal.h"

#include <assert.h>
#include <limits.h>

/* So many of the first vacant groups are searched for an empty one. */
#define EVICTION_LOOKS 64U

static bool lingers_by_default(const struct group *g)
{
    return share_is_default(&g->policy, SHARE_LINGER);
}

/* ---- the vacant groups, by use, age and id */

/* Groups that never had a job go first, so that a flood of subscriptions does
 * not end a queue whose consumers restart. It is constant without members. */
static bool has_served(const struct group *g)
{
    return g->rotor != 0;
}

static bool left_before(const void *element, const void *key)
{
    const struct group *a = element;
    const struct group *b = key;
    if (has_served(a) != has_served(b)) {
        return has_served(b);
    }
    return a->vacant_ms != b->vacant_ms ? a->vacant_ms < b->vacant_ms
                                        : a->row.key < b->row.key;
}

static void review_vacancy(struct groups *gs, struct group *g)
{
    size_t bytes = g->name.len + g->filter.len;
    if (group_is_vacant(g)) {
        struct ordered_pos pos = ordered_seek(&gs->vacant, left_before, g);
        assert(ordered_at(&gs->vacant, pos) == g);
        ordered_remove(&gs->vacant, pos);
        gs->vacant_bytes -= bytes;
    }
    g->vacant_ms = lingers_by_default(g) ? g->left_ms : 0;
    if (group_is_vacant(g)) {
        ordered_insert(&gs->vacant, ordered_seek(&gs->vacant, left_before, g),
                       g);
        gs->vacant_bytes += bytes;
    }
}

static void set_left(struct groups *gs, struct group *g, uint64_t left_ms)
{
    if (g->left_ms != left_ms) {
        rows_touch(gs->rows, &g->row);
        g->left_ms = left_ms;
        review_vacancy(gs, g);
    }
}

/* A user who has flooded the vacant groups loses its own first. */
static bool is_of_flood(const struct groups *gs, const struct group *g)
{
    return holdings_use(rows_holdings(gs->rows),
                        holder_tenant(g->charge.holder),
                        USE_RECEIVERS) > gs->vacant.count / 2;
}

static struct group *least_needed(const struct groups *gs)
{
    struct ordered_pos pos = ordered_first();
    struct group *least = ordered_at(&gs->vacant, pos);
    unsigned least_need = UINT_MAX;
    for (size_t i = 0;
         i < EVICTION_LOOKS && i < gs->vacant.count && least_need > 0; i++) {
        struct group *g = ordered_at(&gs->vacant, pos);
        unsigned need =
            (is_of_flood(gs, g) ? 0U : 2U) + (group_unfinished(g) > 0);
        if (need < least_need) {
            least = g;
            least_need = need;
        }
        pos = ordered_next(&gs->vacant, pos);
    }
    return least;
}

void groups_linger_end_vacant(struct groups *gs, struct group *g)
{
    assert(group_is_vacant(g));
    groups_linger_end(gs, g);
    groups_serve(gs, g);
    groups_group_review(gs, g);
}

static void evict(struct groups *gs, struct group *g)
{
    groups_incident_note(g, GROUP_INCIDENT_EVICTED);
    groups_linger_end_vacant(gs, g);
}

static void make_room(struct groups *gs)
{
    while (gs->vacant.count >= GROUP_VACANT_MAX ||
           gs->vacant_bytes >= GROUP_VACANT_NAME_BYTES) {
        evict(gs, least_needed(gs));
    }
}

/* Of two that are alike in use, the one without a backlog goes first. */
static bool reader_goes_before(const struct group *a, const struct group *b)
{
    bool is_empty = group_depth(a) == 0;
    return has_served(a) == has_served(b) && is_empty != (group_depth(b) == 0)
               ? is_empty
               : left_before(a, b);
}

void groups_linger_evict_reader(struct groups *gs, const struct holder *tenant)
{
    const struct ordered *readers = groups_readers(gs);
    struct group *first = NULL;
    for (size_t i = 0; i < readers->count; i++) {
        struct group *g = ordered_nth(readers, i);
        if (group_is_vacant(g) &&
            (tenant == NULL || holder_tenant(g->charge.creator) == tenant) &&
            (first == NULL || reader_goes_before(g, first))) {
            first = g;
        }
    }
    if (first != NULL) {
        evict(gs, first);
    }
}

/* ---- one group */

void groups_linger_leave(struct groups *gs, const struct group_member *m)
{
    struct group *g = m->group;
    bool by_default =
        lingers_by_default(g) && !g->policy.declared && !g->row.volatile_row;
    /* Without the default, such a group would keep its backlog for ever. */
    if (by_default && (m->durable || (g->durable && !g->policy.queue))) {
        rows_touch(gs->rows, &g->row);
        g->keeps_backlog = true;
    }
    bool by_policy =
        !lingers_by_default(g) && g->durable && g->policy.linger_s != 0;
    if (g->member_count > 0 || (!by_default && !by_policy)) {
        return;
    }
    if (by_default) {
        make_room(gs);
    }
    set_left(gs, g, gs->now_ms);
    groups_group_arm(gs, g);
}

void groups_linger_cancel(struct groups *gs, struct group *g)
{
    set_left(gs, g, 0);
}

void groups_linger_review(struct groups *gs, struct group *g)
{
    if (lingers_by_default(g) && g->policy.declared) {
        set_left(gs, g, 0);
    }
    review_vacancy(gs, g);
}

/* For ordinary messages, a $share group ends here as the standard demands. */
void groups_linger_drained(struct groups *gs, struct group *g)
{
    if (group_is_vacant(g) && g->durable && !g->policy.queue) {
        rows_touch(gs->rows, &g->row);
        g->durable = false;
        g->keeps_backlog = false;
        gs->events.changed(gs->events.ctx, g, NULL, true);
    }
}

uint64_t groups_linger_due(const struct group *g)
{
    uint64_t linger_s =
        lingers_by_default(g) ? SHARE_DEFAULT_LINGER_S : g->policy.linger_s;
    return g->left_ms == 0 || g->policy.declared ? GROUP_NEVER
                                                 : g->left_ms + linger_s * 1000;
}

void groups_linger_end(struct groups *gs, struct group *g)
{
    assert(g->left_ms != 0 && g->member_count == 0);
    bool by_policy = !lingers_by_default(g) && g->policy.linger_s != 0;
    set_left(gs, g, 0);
    g->durable = g->durable && g->keeps_backlog && !by_policy;
    gs->events.changed(gs->events.ctx, g, NULL, true);
}
