#include "broker/state/ground/groups/linger.h"

#include "base/saturating.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/internal.h"

#include <assert.h>
#include <limits.h>

/* So many of the first vacant groups are searched for an empty one. */
#define EVICTION_LOOKS 64U

static bool lingers_by_default(const struct group *g)
{
    return share_is_default(&g->policy, SHARE_LINGER);
}

static bool has_life_cycle(const struct group *g)
{
    return g->groups->level >= QUEUE_LIFE_LEVEL && lingers_by_default(g) &&
           !g->policy.declared;
}

static uint32_t default_linger_s(const struct group *g)
{
    return g->policy.lasting && g->life.had_worker ? SHARE_QUEUE_LINGER_S
                                                   : SHARE_DEFAULT_LINGER_S;
}

/* ---- stages */

static bool is_default_queue(const struct group *g)
{
    return (g->durable || group_is_vacant(g)) && g->policy.lasting &&
           has_life_cycle(g);
}

/* A reader is left out, because its stream has the messages. */
static bool is_work_queue(const struct group *g)
{
    return g->policy.lasting && g->life.had_worker && has_life_cycle(g) &&
           !g->stream.reads;
}

static bool waits_for_job(const struct group *g)
{
    return group_is_vacant(g) && is_work_queue(g) && group_unfinished(g) == 0;
}

/* A reader's messages are in its stream. */
static bool outlives_wait(const struct group *g)
{
    return g->groups->level >= NO_AGE_LIMIT_LEVEL && is_default_queue(g) &&
           (g->life.had_worker ||
            (group_unfinished(g) > 0 && !g->stream.reads));
}

static bool has_lapsed(const struct group *g)
{
    return g->life.lapsed && is_default_queue(g);
}

bool group_is_leftover(const struct group *g)
{
    if (!group_is_vacant(g) || g->groups->level < SHARED_QUEUES_LEVEL ||
        g->policy.paused) {
        return false;
    }
    return g->policy.lasting ? g->life.lapsed
                             : !g->keeps_backlog && g->life.kept_until_ms == 0;
}

bool group_is_unattended(const struct group *g)
{
    return g->member_count == 0 && is_default_queue(g);
}

bool group_awaits_worker(const struct group *g)
{
    return g->online == 0 && g->life.had_worker && is_default_queue(g);
}

bool group_had_only_observers(const struct group *g)
{
    return g->policy.lasting && has_life_cycle(g) && !g->life.had_worker &&
           g->charge.creator != NULL;
}

bool group_is_expiring(const struct group *g)
{
    return g->life.expired && !g->durable && is_work_queue(g);
}

bool group_keeps_refusing(const struct group *g, uint64_t now_ms)
{
    return now_ms < g->life.refuses_until_ms && has_life_cycle(g);
}

bool group_skips_at_limits(const struct group *g)
{
    return group_is_vacant(g) || group_is_unattended(g);
}

bool group_is_dormant(const struct group *g, uint64_t now_ms)
{
    return group_is_unattended(g) &&
           now_ms >= g->left_ms + SHARE_DEFAULT_LINGER_S * UINT64_C(1000);
}

/* ---- the vacant groups, by rank, use, age and id */

/* A group's vacant_rank may be too low, because it is not updated for each
 * message. vacant_at() corrects that, so all replicas see the same order. */
enum rank { RANK_LEFTOVER, RANK_EMPTY, RANK_BACKLOG, RANK_PAUSED };

static enum rank rank_of(const struct group *g)
{
    if (!has_life_cycle(g)) {
        return RANK_EMPTY;
    }
    if (g->policy.paused) {
        return RANK_PAUSED;
    }
    if (group_is_leftover(g)) {
        return RANK_LEFTOVER;
    }
    return g->entry_count > 0 || g->lane != NULL || g->sides != NULL
               ? RANK_BACKLOG
               : RANK_EMPTY;
}

/* Groups that never had a job go first, so that a flood of subscriptions does
 * not end a queue whose consumers restart. It is constant without members. */
static bool has_served(const struct group *g)
{
    return g->rotor != 0;
}

static bool left_before(const struct group *a, const struct group *b)
{
    if (has_served(a) != has_served(b)) {
        return has_served(b);
    }
    return a->vacant_ms != b->vacant_ms ? a->vacant_ms < b->vacant_ms
                                        : a->row.key < b->row.key;
}

static bool ends_before(const void *element, const void *key)
{
    const struct group *a = element;
    const struct group *b = key;
    return a->vacant_rank != b->vacant_rank ? a->vacant_rank < b->vacant_rank
                                            : left_before(a, b);
}

static void review_vacancy(struct groups *gs, struct group *g)
{
    size_t bytes = g->name.len + g->filter.len;
    if (group_is_vacant(g)) {
        struct ordered_pos pos = ordered_seek(&gs->vacant, ends_before, g);
        assert(ordered_at(&gs->vacant, pos) == g);
        ordered_remove(&gs->vacant, pos);
        gs->vacant_bytes -= bytes;
    }
    g->vacant_ms = lingers_by_default(g) ? g->left_ms : 0;
    g->vacant_rank = (uint8_t)rank_of(g);
    if (group_is_vacant(g)) {
        ordered_insert(&gs->vacant, ordered_seek(&gs->vacant, ends_before, g),
                       g);
        gs->vacant_bytes += bytes;
    }
}

static void set_left(struct groups *gs, struct group *g, uint64_t left_ms)
{
    if (g->left_ms != left_ms || g->life.expired) {
        rows_touch(gs->rows, &g->row);
        g->life.expired = false;
        g->life.lapsed = false;
        g->life.kept_until_ms = 0;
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

/* Call it for rising indexes, from 0. */
static struct group *vacant_at(struct groups *gs, size_t index)
{
    struct group *g = ordered_nth(&gs->vacant, index);
    while (g->vacant_rank != rank_of(g)) {
        review_vacancy(gs, g);
        g = ordered_nth(&gs->vacant, index);
    }
    return g;
}

static struct group *least_needed(struct groups *gs)
{
    struct group *least = vacant_at(gs, 0);
    unsigned least_need = UINT_MAX;
    for (size_t i = 0;
         i < EVICTION_LOOKS && i < gs->vacant.count && least_need > 0; i++) {
        struct group *g = vacant_at(gs, i);
        unsigned need = (g->vacant_rank == RANK_PAUSED ? 8U : 0U) +
                        (is_of_flood(gs, g) ? 0U : 4U) +
                        (g->vacant_rank == RANK_LEFTOVER ? 0U : 2U) +
                        (group_unfinished(g) > 0);
        if (need < least_need) {
            least = g;
            least_need = need;
        }
    }
    return least;
}

static bool outlasts_linger(const struct group *g)
{
    bool by_policy = !lingers_by_default(g) && g->policy.linger_s != 0;
    return g->durable && g->keeps_backlog && !by_policy;
}

static void end_wait(struct groups *gs, struct group *g)
{
    assert(g->left_ms != 0 && g->member_count == 0);
    set_left(gs, g, 0);
    g->durable = outlasts_linger(g);
    gs->events.changed(gs->events.ctx, g, NULL, true);
}

void groups_linger_end_vacant(struct groups *gs, struct group *g)
{
    assert(group_is_vacant(g));
    end_wait(gs, g);
    groups_serve(gs, g);
    groups_group_review(gs, g);
}

static void evict(struct groups *gs, struct group *g)
{
    groups_incident_note(g, GROUP_INCIDENT_EVICTED);
    groups_linger_end_vacant(gs, g);
}

void groups_linger_shed(struct groups *gs, struct group *g)
{
    assert(g->durable && group_is_leftover(g));
    groups_incident_note(g, GROUP_INCIDENT_SHED);
    groups_set_durable(g, false);
    gs->events.changed(gs->events.ctx, g, NULL, true);
}

static bool has_room(const struct groups *gs)
{
    return gs->vacant.count < GROUP_VACANT_MAX &&
           gs->vacant_bytes < GROUP_VACANT_NAME_BYTES;
}

static void make_room(struct groups *gs)
{
    while (!has_room(gs)) {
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

static void note_worker(struct groups *gs, struct group *g, uint64_t since_ms)
{
    if (!g->life.had_worker) {
        rows_touch(gs->rows, &g->row);
        g->life.had_worker = true;
        g->life.first_worker_ms = since_ms;
        groups_linger_review(gs, g);
    }
}

/* Earlier members are unknown, so a group without any counts as a worker's. */
static bool may_have_had_worker(const struct group *g)
{
    LIST_FOREACH_LINK (it, &g->members) {
        if (container_of(it, const struct group_member, link)->qos > 0) {
            return true;
        }
    }
    return g->member_count == 0;
}

void groups_linger_upgrade(struct groups *gs)
{
    size_t cursor = 0;
    struct group *g = NULL;
    while ((g = groups_next(gs, &cursor)) != NULL) {
        if (may_have_had_worker(g)) {
            note_worker(gs, g, 0);
            g->life.last_worker_ms = g->left_ms != 0 ? g->left_ms : gs->now_ms;
        }
        if (g->durable) { /* earlier levels did not record their gaps */
            rows_touch(gs->rows, &g->row);
            g->life.gap_ms = gs->now_ms;
        }
    }
}

void groups_linger_join(struct groups *gs, const struct group_member *m)
{
    set_left(gs, m->group, 0);
    handover_cancel(m->group);
    if (gs->level >= QUEUE_LIFE_LEVEL && m->qos > 0) {
        note_worker(gs, m->group, gs->now_ms);
    }
}

/* A look at a queue that has overflowed must not make it block its topics. */
static void review_refusal(struct groups *gs, const struct group_member *m)
{
    struct group *g = m->group;
    bool has_overflowed = g->life.missed_ms != 0 &&
                          (gs->level >= SMALL_QUEUE_LEVEL || m->qos == 0);
    if (g->online > 0 || !is_default_queue(g) || has_overflowed) {
        return;
    }
    bool refuses = g->policy.overflow == SHARE_REJECT &&
                   gs->events.is_full != NULL &&
                   gs->events.is_full(gs->events.ctx, g);
    rows_touch(gs->rows, &g->row);
    g->life.refuses_until_ms = refuses ? gs->now_ms + GROUP_FULL_GRACE_MS : 0;
}

void groups_linger_disconnect(struct groups *gs, const struct group_member *m)
{
    m->group->disconnected_ms = gs->now_ms;
    if (gs->level >= QUEUE_LIFE_LEVEL && m->qos > 0 && m->group->durable) {
        rows_touch(gs->rows, &m->group->row);
        m->group->life.last_worker_ms = gs->now_ms;
    }
    review_refusal(gs, m);
}

static void restart_wait(struct groups *gs, struct group *g)
{
    rows_touch(gs->rows, &g->row);
    g->life.resumed_ms = gs->now_ms;
}

void groups_linger_resume(struct groups *gs, struct group *g)
{
    if (g->left_ms != 0 && has_life_cycle(g)) {
        restart_wait(gs, g);
    }
}

void groups_linger_note_job(struct group *g)
{
    if (g->life.missed_ms != 0 && g->groups->level >= SMALL_QUEUE_LEVEL &&
        group_waiting(g) == 0) {
        rows_touch(g->groups->rows, &g->row);
        g->life.missed_ms = 0;
    }
    if (waits_for_job(g)) {
        restart_wait(g->groups, g);
        groups_group_arm(g->groups, g);
    }
}

void groups_linger_undeclare(struct groups *gs, struct group *g)
{
    if (!group_is_unattended(g) || g->left_ms != 0 || g->stream.reads ||
        group_unfinished(g) == 0) {
        return;
    }
    note_worker(gs, g, gs->now_ms); /* declared jobs were meant for one */
    make_room(gs);
    set_left(gs, g, gs->now_ms);
    groups_group_arm(gs, g);
}

static bool is_durable_without_default(const struct group *g)
{
    return g->durable && !g->policy.lasting && !g->policy.durable_by_default;
}

void groups_linger_leave(struct groups *gs, const struct group_member *m)
{
    struct group *g = m->group;
    if (m->online) {
        groups_linger_disconnect(gs, m);
    } else if (g->member_count == 0 &&
               (g->policy.max_messages != 0 || g->policy.max_bytes != 0)) {
        review_refusal(gs, m); /* these limits refuse for offline members too */
    }
    bool by_default =
        lingers_by_default(g) && !g->policy.declared && !g->row.volatile_row;
    /* Without the default, such a group would keep its backlog for ever. */
    if (by_default && (m->durable || is_durable_without_default(g))) {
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
    if (lingers_by_default(g) && g->policy.lasting) {
        g->policy.linger_s = default_linger_s(g);
    }
    review_vacancy(gs, g);
}

/* The vacant group may have become a leftover, or ceased to be one. */
static void review_leftover(struct groups *gs, struct group *g)
{
    if (gs->level >= SHARED_QUEUES_LEVEL) {
        review_vacancy(gs, g);
        gs->events.changed(gs->events.ctx, g, NULL, true);
    }
}

static void set_kept_end(struct groups *gs, struct group *g, uint64_t end_ms)
{
    rows_touch(gs->rows, &g->row);
    g->life.kept_until_ms = end_ms;
    groups_group_arm(gs, g);
    review_leftover(gs, g);
}

static void set_lapsed(struct groups *gs, struct group *g, bool lapsed)
{
    rows_touch(gs->rows, &g->row);
    g->life.lapsed = lapsed;
    groups_group_arm(gs, g);
    review_leftover(gs, g);
}

/* A group without an end is promised the end of a queue that is no longer
 * declared. A paused group is promised the end that a resume would give it. */
uint64_t groups_linger_promised_ms(const struct group *g)
{
    if (g->left_ms == 0 || group_unfinished(g) + group_unread(g) == 0) {
        return 0;
    }
    uint64_t end_ms = groups_linger_end_ms(g);
    if (end_ms != 0) {
        return end_ms;
    }
    bool is_paused = g->policy.paused && !g->policy.declared;
    uint64_t wait_s = is_paused && !outlasts_linger(g) ? default_linger_s(g)
                                                       : SHARE_QUEUE_LINGER_S;
    return max_u64(g->groups->now_ms + wait_s * 1000, g->life.kept_until_ms);
}

void groups_linger_keep_promise(struct groups *gs, struct group *g,
                                uint64_t promised_ms)
{
    uint64_t end_ms = groups_linger_promised_ms(g);
    if (gs->level >= KEPT_END_LEVEL && end_ms != 0 && end_ms < promised_ms) {
        set_kept_end(gs, g, promised_ms);
    }
}

/* Returns whether an ended queue remains. It may exceed the bounds on vacant
 * groups until the next make_room(), because routing must not free a group. */
static bool remain_transient(struct groups *gs, struct group *g)
{
    if (!group_is_expiring(g)) {
        return false;
    }
    set_left(gs, g, gs->now_ms);
    groups_group_arm(gs, g);
    gs->events.changed(gs->events.ctx, g, NULL, true);
    return true;
}

bool groups_linger_drained(struct groups *gs, struct group *g)
{
    if (g->left_ms == 0) {
        return remain_transient(gs, g);
    }
    if (g->vacant_rank == RANK_BACKLOG) {
        review_vacancy(gs, g);
    }
    /* A reader's jobs may still be in its stream. */
    if (g->life.kept_until_ms != 0 && !g->stream.reads) {
        set_kept_end(gs, g, 0);
    }
    if (g->life.lapsed) {
        restart_wait(gs, g);
        set_lapsed(gs, g, false);
    }
    bool has_cause = g->policy.lasting ||
                     (g->policy.durable_by_default && g->life.had_worker);
    if (group_is_vacant(g) && g->durable && !has_cause) {
        rows_touch(gs->rows, &g->row);
        g->durable = false;
        g->keeps_backlog = false;
        review_vacancy(gs, g);
        gs->events.changed(gs->events.ctx, g, NULL, true);
    } else if (g->policy.durable_by_default && g->keeps_backlog) {
        rows_touch(gs->rows, &g->row);
        g->keeps_backlog = false;
        review_leftover(gs, g);
    }
    return true;
}

uint64_t groups_linger_due(const struct group *g)
{
    if (g->left_ms == 0 || g->policy.declared || has_lapsed(g) ||
        (g->policy.paused && has_life_cycle(g))) {
        return GROUP_NEVER;
    }
    uint64_t end_ms = lingers_by_default(g)
                          ? max_u64(g->left_ms, g->life.resumed_ms) +
                                default_linger_s(g) * UINT64_C(1000)
                          : g->left_ms + g->policy.linger_s * UINT64_C(1000);
    return max_u64(end_ms, g->life.kept_until_ms);
}

uint64_t groups_linger_end_ms(const struct group *g)
{
    uint64_t due_ms = groups_linger_due(g);
    bool stays = outlasts_linger(g) && !g->stream.reads && group_waiting(g) > 0;
    stays |= waits_for_job(g) || outlives_wait(g);
    return due_ms == GROUP_NEVER || stays ? 0 : due_ms;
}

void groups_linger_expire(struct groups *gs, struct group *g)
{
    if (waits_for_job(g)) {
        restart_wait(gs, g);
    } else if (outlives_wait(g)) {
        set_lapsed(gs, g, true);
    } else {
        end_wait(gs, g);
        g->life.expired = is_work_queue(g) && !g->durable;
    }
}
