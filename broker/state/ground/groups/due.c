/* What time brings to durable groups: members that are offline or silent for
 * too long, messages that wait for too long.
 *
 * A timer is never later than the deadline it stands for, but may be earlier:
 * it is not moved for each message. What comes up early gets its real time, so
 * that the order in which things are done follows from the rows. */
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/claims.h"
#include "broker/state/ground/groups/internal.h"

static uint64_t after_s(uint64_t ms, uint32_t s)
{
    return ms + (uint64_t)s * 1000;
}

static void arm(struct wheel *w, struct wheel_item *item, bool *timed,
                uint64_t due, uint64_t order)
{
    if (due == GROUP_NEVER || (*timed && item->due <= due)) {
        return;
    }
    if (*timed) {
        wheel_remove(w, item);
    }
    wheel_add(w, item, due, order);
    *timed = true;
}

static void disarm(struct wheel *w, struct wheel_item *item, bool *timed)
{
    if (*timed) {
        wheel_remove(w, item);
        *timed = false;
    }
}

/* ---- members */

static uint64_t earliest(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* QoS 1 that is unacknowledged goes to others after a time. QoS 2 may not: it
 * becomes a dead letter then, from level 2 on. While the member is online, its
 * worker times the numbered entries, and an offer is a reservation. But if all
 * are parked, the worker has nothing by which to notice that the client hangs.
 */
static uint64_t entry_deadline(const struct groups *gs,
                               const struct group_entry *e)
{
    const struct group_member *m = e->member;
    uint32_t timeout = e->group->policy.ack_timeout_s;
    bool stuck = e->state == GROUP_ENTRY_STUCK;
    if (timeout == 0 ||
        (gs->level < RETRY_LEVEL && (stuck || e->handed == 2)) ||
        (m->node == 0 && !stuck)) {
        return GROUP_NEVER;
    }
    if (m->node != 0 && gs->level >= GROUP_JOBS_LEVEL &&
        (e->number != 0 || e->offered) && m->parked < m->assigned) {
        return GROUP_NEVER;
    }
    /* With a new connection it was sent again. */
    uint64_t from =
        e->assigned_ms > m->changed_ms ? e->assigned_ms : m->changed_ms;
    return after_s(from, timeout);
}

/* Entries stand in the order of their times. */
static uint64_t member_deadline(const struct groups *gs,
                                const struct group_member *m)
{
    uint64_t own = earliest(groups_leave_deadline(m), slow_start_due(m));
    if ((m->node != 0 && m->group->policy.ack_timeout_s == 0) ||
        group_member_is_absent(m)) {
        return own;
    }
    uint64_t due = GROUP_NEVER;
    LIST_FOREACH_LINK (it, &m->entries) {
        const struct group_entry *e =
            container_of(it, const struct group_entry, link);
        due = earliest(due, entry_deadline(gs, e));
        if (m->node == 0 && e->state == GROUP_ENTRY_ASSIGNED) {
            due =
                earliest(due, after_s(m->changed_ms, m->group->policy.grace_s));
        }
        if (m->node != 0 && due != GROUP_NEVER) {
            break;
        }
    }
    return earliest(due, own);
}

void groups_member_arm(struct groups *gs, struct group_member *m)
{
    arm(gs->members_due, &m->timer, &m->timed, member_deadline(gs, m),
        m->row.key);
}

void groups_member_disarm(struct groups *gs, struct group_member *m)
{
    disarm(gs->members_due, &m->timer, &m->timed);
}

static void time_out(struct groups *gs, struct group_entry *e, bool late,
                     bool excused)
{
    if (gs->level >= RETRY_LEVEL) {
        /* It is no probe for this member, even if it was never sent. */
        rows_touch(gs->rows, &e->row);
        groups_seen_add(e, e->member->session);
    }
    if (gs->level >= RETRY_LEVEL && !e->offered && (late || e->handed < 2)) {
        gs->events.revoke(gs->events.ctx, e);
    }
    excused = gs->level >= GROUP_JOBS_LEVEL && (excused || !late);
    groups_entry_return(gs, e, late && gs->level >= RETRY_LEVEL,
                        excused ? GROUP_CAUSE_EXCUSED : GROUP_CAUSE_FAILED);
}

/* A job that was sent earlier has its own clock, which may have been extended.
 */
static bool outlasts(const struct group_entry *of, const struct group_entry *e)
{
    return group_has_exact_keys(e->group) && of->number != 0 &&
           of->number < e->number;
}

void groups_time_out(struct groups *gs, struct group_entry *e, bool excused)
{
    struct group_member *m = e->member;
    bool keyed = e->key != NULL;
    gs->revocation++;
    if (keyed) {
        groups_key_revoke(gs, e);
    }
    groups_member_hold(gs, m, true);
    if (keyed) {
        LIST_FOREACH_SAFE (it, &m->entries) {
            struct group_entry *of = container_of(it, struct group_entry, link);
            if (of != e && of->key != NULL && groups_key_revoked(gs, of) &&
                !outlasts(of, e)) {
                time_out(gs, of, false, true);
            }
        }
    }
    time_out(gs, e, true, excused);
    if (m->assigned > 0) {
        groups_recall(gs, m);
    }
}

void groups_default_time_out(struct groups *gs, struct group_entry *e,
                             bool is_mqtt5)
{
    if (is_mqtt5) {
        rows_touch(gs->rows, &e->row);
        e->overdue = true;
        groups_refusal_note(gs, e, e->member->session);
    }
    groups_time_out(gs, e, true);
}

/* Its grace is over, or the time of a QoS 2 delivery that has stayed with it.
 */
static void member_absent(struct groups *gs, struct group_member *m)
{
    if (after_s(m->changed_ms, m->group->policy.grace_s) <= gs->now_ms) {
        groups_member_take_back(gs, m, !m->durable);
    }
    LIST_FOREACH_SAFE (it, &m->entries) {
        struct group_entry *e = container_of(it, struct group_entry, link);
        if (entry_deadline(gs, e) <= gs->now_ms) {
            groups_entry_take_back(gs, e, true);
        }
    }
}

/* It has been silent: what is late goes to others, and with it what else it has
 * of the same keys. */
static void member_silent(struct groups *gs, struct group_member *m)
{
    gs->revocation++;
    LIST_FOREACH_LINK (it, &m->entries) {
        struct group_entry *e = container_of(it, struct group_entry, link);
        if (e->key != NULL && entry_deadline(gs, e) <= gs->now_ms) {
            groups_key_revoke(gs, e);
        }
    }
    groups_member_hold(gs, m, true);
    LIST_FOREACH_SAFE (it, &m->entries) {
        struct group_entry *e = container_of(it, struct group_entry, link);
        bool late = entry_deadline(gs, e) <= gs->now_ms;
        if (late || (e->key != NULL && groups_key_revoked(gs, e))) {
            time_out(gs, e, late, false);
        }
    }
}

/* Returns how many messages it had. */
static size_t member_due(struct groups *gs, struct group_member *m)
{
    struct group *g = m->group;
    size_t had = m->assigned;
    if (groups_leave_deadline(m) <= gs->now_ms) {
        groups_leave(gs, m);
        return had;
    }
    if (slow_start_due(m) <= gs->now_ms) {
        slow_start_end(gs, m);
        return 1;
    }
    g->busy = true;
    if (m->node == 0) {
        member_absent(gs, m);
    } else {
        member_silent(gs, m);
    }
    g->busy = false;
    groups_member_arm(gs, m);
    groups_serve(gs, g);
    return had;
}

/* ---- groups */

bool groups_entry_ended(const struct groups *gs, const struct group_entry *e,
                        enum group_drop *why)
{
    const struct message *msg = e->body->message;
    uint32_t age = e->group->policy.max_age_s;
    if (job_marks_exist(e->marks) && gs->events.is_obsolete != NULL &&
        gs->events.is_obsolete(gs->events.ctx, e, why)) {
        return true;
    }
    if (msg->expires_ms != 0 && msg->expires_ms <= gs->now_ms) {
        *why = GROUP_DROP_EXPIRED;
        return true;
    }
    *why = GROUP_DROP_AGE;
    return age != 0 && after_s(msg->published_ms, age) <= gs->now_ms;
}

/* The waiting entry that ends next, and when. */
static struct group_entry *ends_next(const struct group *g, uint64_t *due)
{
    *due = GROUP_NEVER;
    struct group_entry *first = NULL;
    if (g->policy.max_age_s != 0 && g->waiting.count > 0) {
        first = ordered_at(&g->waiting, ordered_first());
        *due = after_s(first->body->message->published_ms, g->policy.max_age_s);
    }
    struct group_entry *e = g->expiring.count == 0
                                ? NULL
                                : ordered_at(&g->expiring, ordered_first());
    if (e != NULL && e->body->message->expires_ms < *due) {
        *due = e->body->message->expires_ms;
        return e;
    }
    return first;
}

static uint64_t retry_due(const struct group *g)
{
    const struct group_entry *e = ordered_at(&g->deferred, ordered_first());
    return e == NULL ? GROUP_NEVER : e->assigned_ms;
}

static uint64_t lapse_due(const struct group *g)
{
    return g->lapse_ms == 0 ? GROUP_NEVER : g->lapse_ms;
}

static uint64_t group_deadline(const struct group *g)
{
    if (g->life.handover.retry_ms != 0 && g->waiting.count > 0 &&
        g->gate.release_ms == 0) {
        return g->life.handover.retry_ms;
    }
    if (group_is_abandoned(g) && g->waiting.count > 0) {
        return 1; /* at once: one command could not bury them all */
    }
    if (g->gate.release_ms != 0) {
        return 1;
    }
    uint64_t due = 0;
    (void)ends_next(g, &due);
    due = g->gate.wake_ms != 0 ? earliest(due, g->gate.wake_ms) : due;
    due = earliest(due, lapse_due(g));
    return earliest(due, earliest(retry_due(g), groups_linger_due(g)));
}

void groups_group_arm(struct groups *gs, struct group *g)
{
    arm(gs->groups_due, &g->timer, &g->timed, group_deadline(g), g->row.key);
}

void groups_group_disarm(struct groups *gs, struct group *g)
{
    disarm(gs->groups_due, &g->timer, &g->timed);
}

/* Returns how many messages were retried or dropped. */
static size_t group_due(struct groups *gs, struct group *g, size_t max)
{
    size_t n = g->gate.release_ms != 0 ? groups_retry_slice(gs, g, max) : 0;
    groups_gate_wake(gs, g);
    if (groups_linger_due(g) <= gs->now_ms) {
        groups_linger_expire(gs, g);
    }
    if (lapse_due(g) <= gs->now_ms) {
        groups_refusals_lapse(gs, g);
    }
    for (; n < max && retry_due(g) <= gs->now_ms; n++) {
        groups_entry_release(gs, ordered_at(&g->deferred, ordered_first()));
    }
    uint64_t due = 0;
    struct group_entry *e = ends_next(g, &due);
    while (n < max && due <= gs->now_ms) {
        enum group_drop why = GROUP_DROP_AGE;
        (void)groups_entry_ended(gs, e, &why);
        groups_entry_age_out(gs, e, why);
        n++;
        e = ends_next(g, &due);
    }
    groups_group_arm(gs, g);
    bool abandoned = group_is_abandoned(g);
    groups_serve(gs, g); /* it may have stopped at such messages */
    groups_group_review(gs, g);
    return abandoned && gs->budget == 0 ? max : n;
}

/* ---- both */

uint64_t groups_next_due(struct groups *gs)
{
    uint64_t members = wheel_next(gs->members_due);
    uint64_t groups = wheel_next(gs->groups_due);
    return members < groups ? members : groups;
}

/* If a bug keeps a deadline from moving on, its timer comes up again at once,
 * and the command would never end. Such a timer waits for the next command. */
#define TURNS_MAX 16U

struct turns {
    uint64_t id, due; /* of the latest turn */
    unsigned count;   /* of those in a row */
    struct buf stuck; /* ids of members and groups */
};

static bool take_turn(const struct groups *gs, struct turns *t, uint64_t id,
                      uint64_t due)
{
    t->count = t->id == id && t->due == due ? t->count + 1 : 1;
    t->id = id;
    t->due = due;
    if (t->count > TURNS_MAX && gs->level >= TIMER_ISOLATION_LEVEL) {
        buf_add_u64(&t->stuck, id);
        return false;
    }
    return true;
}

static void arm_stuck(struct groups *gs, struct bytes ids)
{
    for (struct reader r = reader_of(ids); reader_left(&r) > 0;) {
        uint64_t id = reader_u64(&r);
        struct group_member *m = groups_member(gs, id);
        struct group *g = groups_get(gs, id);
        if (m != NULL) {
            groups_member_arm(gs, m);
        } else if (g != NULL) {
            groups_group_arm(gs, g);
        }
    }
}

static size_t expire_members(struct groups *gs, struct turns *turns, size_t max)
{
    size_t done = 0;
    while (done < max) {
        struct wheel_item *item = wheel_pop(gs->members_due, gs->now_ms);
        if (item == NULL) {
            break;
        }
        struct group_member *m = container_of(item, struct group_member, timer);
        uint64_t early = item->due;
        m->timed = false;
        if (member_deadline(gs, m) != early) {
            groups_member_arm(gs, m);
        } else if (take_turn(gs, turns, m->row.key, early)) {
            done += member_due(gs, m);
        }
    }
    return done;
}

static size_t expire_groups(struct groups *gs, struct turns *turns, size_t max)
{
    size_t done = 0;
    while (done < max) {
        struct wheel_item *item = wheel_pop(gs->groups_due, gs->now_ms);
        if (item == NULL) {
            break;
        }
        struct group *g = container_of(item, struct group, timer);
        uint64_t early = item->due;
        g->timed = false;
        if (group_deadline(g) != early) {
            groups_group_arm(gs, g);
        } else if (take_turn(gs, turns, g->row.key, early)) {
            done += group_due(gs, g, max - done);
        }
    }
    return done;
}

size_t groups_expire(struct groups *gs, size_t max)
{
    struct turns turns = {0};
    size_t done = expire_members(gs, &turns, max);
    done += expire_groups(gs, &turns, max - (done < max ? done : max));
    arm_stuck(gs, buf_bytes(&turns.stuck));
    buf_close(&turns.stuck);
    return done;
}
