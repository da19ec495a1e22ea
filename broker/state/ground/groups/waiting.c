#include "broker/state/ground/groups/waiting.h"

#include "base/mem.h"
#include "broker/mqtt/identity.h"
#include "broker/state/ground/groups/internal.h"

#include <assert.h>

/* ---- finding jobs */

static bool has_msgid(const struct group_entry *e, uint64_t id)
{
    return id == identity_number(message_publisher(e->body->message),
                                 e->body->row.key);
}

static struct group_entry *find_waiting(const struct ordered *entries,
                                        uint64_t id)
{
    struct ordered_pos pos = ordered_first();
    struct group_entry *e = NULL;
    while ((e = ordered_at(entries, pos)) != NULL && !has_msgid(e, id)) {
        pos = ordered_next(entries, pos);
    }
    return e;
}

static struct group_entry *find_held(const struct group *g, uint64_t id)
{
    LIST_FOREACH_LINK (member, &g->members) {
        const struct group_member *m =
            container_of(member, struct group_member, link);
        LIST_FOREACH_LINK (it, &m->entries) {
            struct group_entry *e = container_of(it, struct group_entry, link);
            if (has_msgid(e, id)) {
                return e;
            }
        }
    }
    return NULL;
}

struct group_entry *groups_find_job(const struct groups *gs,
                                    const struct group *g, uint64_t id)
{
    struct group_entry *e = groups_entry(gs, id);
    if (e != NULL) {
        return e->group == g ? e : NULL;
    }
    e = find_waiting(&g->deferred, id);
    e = e != NULL ? e : find_waiting(&g->waiting, id);
    return e != NULL ? e : find_held(g, id);
}

bool groups_is_in_backoff(const struct group_entry *e)
{
    return job_state_of(e) == JOB_STATE_BACKOFF;
}

bool groups_is_unwanted(const struct group_entry *e)
{
    if (!groups_is_refused(e)) {
        return false;
    }
    LIST_FOREACH_LINK (it, &e->group->members) {
        const struct group_member *m =
            container_of(it, struct group_member, link);
        if (groups_member_serves(m) && !groups_refused_by(e, m->session)) {
            return false;
        }
    }
    return true;
}

uint64_t group_backoff_count(const struct group *g)
{
    return g->deferred.count + lane_sides_sums(g->sides).backoffs;
}

/* ---- what an operator does */

void groups_retry(struct groups *gs, struct group_entry *e)
{
    assert(groups_is_in_backoff(e));
    groups_entry_release(gs, e);
}

size_t groups_retry_slice(struct groups *gs, struct group *g, size_t max)
{
    /* Releasing changes the set, so its elements are collected first. */
    struct group_entry **entries =
        mem_zalloc(max + 1, sizeof(struct group_entry *));
    size_t count = 0;
    struct group_entry *e = NULL;
    for (struct ordered_pos pos = ordered_first();
         count < max && (e = ordered_at(&g->deferred, pos)) != NULL &&
         e->assigned_ms <= g->gate.release_ms;
         pos = ordered_next(&g->deferred, pos)) {
        if (groups_is_in_backoff(e)) {
            entries[count++] = e;
        }
    }
    for (size_t i = 0; i < count; i++) {
        groups_retry(gs, entries[i]);
    }
    mem_free(entries);
    if (count < max) {
        rows_touch(gs->rows, &g->row);
        g->gate.release_ms = 0;
    }
    return count;
}

uint64_t groups_retry_all(struct groups *gs, struct group *g, size_t max)
{
    uint64_t count = 0;
    const struct group_entry *e = NULL;
    rows_touch(gs->rows, &g->row);
    for (struct ordered_pos pos = ordered_first();
         (e = ordered_at(&g->deferred, pos)) != NULL;
         pos = ordered_next(&g->deferred, pos)) {
        count += groups_is_in_backoff(e);
        g->gate.release_ms = e->assigned_ms;
    }
    (void)groups_retry_slice(gs, g, max);
    groups_group_arm(gs, g);
    return count;
}

void groups_delete(struct groups *gs, struct group_entry *e)
{
    assert(e->member == NULL);
    groups_entry_drop(gs, e, GROUP_DROP_DRAINED);
}

void groups_discard(struct groups *gs, struct group_entry *e,
                    enum group_drop why)
{
    assert(e->member == NULL && why >= GROUP_LOSSES);
    groups_entry_drop(gs, e, why);
}

void groups_entry_age_out(struct groups *gs, struct group_entry *e,
                          enum group_drop why)
{
    if (why == GROUP_DROP_AGE &&
        e->group->policy.on_max_age == SHARE_ON_MAX_AGE_DEAD_LETTER) {
        groups_entry_bury(gs, e, LETTER_MAX_AGE, groups_last_seen(e));
    } else {
        groups_entry_drop(gs, e, why);
    }
}

/* ---- side lanes */

static bool is_due_by(const void *element, const void *ms)
{
    const struct group_entry *e = element;
    return e->assigned_ms <= *(const uint64_t *)ms;
}

struct ordered_pos groups_deferred_after(const struct group *g, uint64_t ms)
{
    ms = ms > g->gate.release_ms ? ms : g->gate.release_ms;
    return ordered_seek(&g->deferred, is_due_by, &ms);
}

/* A history is the entry's row without its first three fields, which are the
 * ids of the group, the message and the member. */
void groups_history_encode(const struct groups *gs, const struct group_entry *e,
                           struct buf *out)
{
    assert(e->member == NULL);
    struct buf row = {0};
    rows_encode(gs->rows, &e->row, &row);
    struct reader r = reader_of(buf_bytes(&row));
    for (unsigned field = 0; field < 3; field++) {
        (void)reader_uvarint(&r);
    }
    buf_add(out, r.p, reader_left(&r));
    buf_close(&row);
}

uint32_t groups_late_sessions(const struct group_entry *e,
                              const uint64_t **sessions)
{
    if (e->seen == NULL) {
        return 0;
    }
    *sessions = e->seen->sessions;
    return e->seen->count;
}

void groups_shelve(struct groups *gs, struct group_entry *e)
{
    struct group *g = e->group;
    uint64_t moved_ms = g->moved_ms;
    lost_job_note_shelved(e, true);
    groups_remove(gs, e);
    g->moved_ms = moved_ms; /* this is no progress */
}

bool groups_note_attempt(struct groups *gs, struct group_entry *e,
                         uint16_t attempt)
{
    enum group_drop why = GROUP_DROP_AGE;
    rows_touch(gs->rows, &e->row);
    if (groups_entry_ended(gs, e, &why)) {
        groups_entry_age_out(gs, e, why);
        return false;
    }
    e->deliveries = attempt;
    return true;
}

struct group_entry *groups_unshelve(struct groups *gs, struct group *g,
                                    uint64_t id, const struct body *body,
                                    struct bytes history)
{
    struct buf row = {0};
    buf_add_uvarint(&row, g->row.key);
    buf_add_uvarint(&row, body->row.key);
    buf_add_uvarint(&row, 0);
    buf_add(&row, history.p, history.len);
    int rc = groups_load_entry(gs, id, buf_bytes(&row));
    buf_close(&row);
    if (rc != 0) {
        return NULL;
    }
    struct group_entry *e = groups_entry(gs, id);
    rows_touch(gs->rows, &e->row);
    lost_job_note_shelved(e, false);
    return e;
}

uint64_t groups_message_key(const struct group *g, const struct message *msg,
                            uint32_t publisher)
{
    return groups_key_of(g, msg, publisher);
}

/* ---- waking lanes */

void group_wake_sides(const struct group *g)
{
    if (!group_has_exact_keys(g)) {
        lane_sides_wake_all(g->sides);
        return;
    }
    for (size_t i = 0; i < g->sides->retries.count; i++) {
        lane_wake(lane_sides_retry(g->sides, i));
    }
    if (g->policy.overflow == SHARE_DROP_OLDEST) {
        lane_wake(lane_sides_by_age(g->sides, NULL));
    }
}

void groups_supply_add(struct group *g, struct lane_queue *queue, uint64_t jobs,
                       uint64_t bytes)
{
    queue->jobs += jobs;
    queue->bytes += bytes;
    g->supplied += jobs;
    g->supplied_bytes += bytes;
}

void groups_supply_remove(struct group *g, struct lane_queue *queue,
                          uint64_t jobs, uint64_t bytes)
{
    assert(queue->jobs >= jobs && queue->bytes >= bytes);
    queue->jobs -= jobs;
    queue->bytes -= bytes;
    g->supplied -= jobs;
    g->supplied_bytes -= bytes;
    lane_queue_wake_first(queue);
}

void groups_note_refilled(struct group_entry *e)
{
    struct group *g = e->group;
    assert(e->member == NULL && !e->refilled);
    e->refilled = !e->deferred;
    if (e->refilled && e->key != NULL) {
        groups_key_refilled(e);
    } else if (e->refilled) {
        groups_supply_add(g, &g->refills, 1, message_size(e->body->message));
    }
}

void groups_lanes_unwait(struct group_entry *e)
{
    struct group *g = e->group;
    if (e->refilled && e->key == NULL) {
        groups_supply_remove(g, &g->refills, 1, message_size(e->body->message));
    }
    if (e->awaited) {
        lane_sides_wake_after(g->sides, e->row.key);
    }
    e->refilled = false;
    e->awaited = false;
}

/* ---- limits */

static uint64_t beyond(uint64_t value, uint64_t max)
{
    return max != 0 && value > max ? value - max : 0;
}

struct group_excess group_excess(const struct group *g)
{
    return (struct group_excess){
        beyond(group_waiting(g), g->policy.max_messages),
        beyond(group_waiting_bytes(g), g->policy.max_bytes)};
}

const struct lane *group_oldest_side(const struct group *g)
{
    const struct lane *oldest = lane_sides_by_age(g->sides, NULL);
    if (oldest == NULL) {
        return NULL;
    }
    const struct group_entry *e = groups_oldest(g);
    return e == NULL || e->row.key > oldest->side->after_id ? oldest : NULL;
}

uint64_t group_oldest_with_sides(const struct group *g, uint64_t ms)
{
    /* Job ids follow the publishing times, except within a retry lane. */
    const struct lane *l = NULL;
    for (size_t n = 0;
         n < GROUP_PASSED_MAX && (l = lane_sides_by_age(g->sides, l)) != NULL;
         n++) {
        ms = ms == 0 || l->side->oldest_ms < ms ? l->side->oldest_ms : ms;
    }
    return ms;
}
