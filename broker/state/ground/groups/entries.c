/* The queue of a durable group: what waits, and what is with members. */
#include "base/error.h"
#include "base/mem.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/failures.h"
#include "broker/state/ground/groups/internal.h"
#include "broker/state/ground/groups/job_balance.h"
#include "broker/state/ground/groups/stream_job.h"

#include <assert.h>

/* ---- who may have had it, and who has refused it */

/* Of more than `max` the oldest is forgotten. */
static void remember(struct group_seen **list, uint64_t session, size_t max)
{
    size_t n = *list == NULL ? 0 : (*list)->count;
    if (n > 0 && (*list)->sessions[n - 1] == session) {
        return;
    }
    if (n == max) {
        n--;
        memmove((*list)->sessions, (*list)->sessions + 1,
                n * sizeof(*list)->sessions[0]);
    }
    *list = mem_realloc(*list,
                        sizeof **list + (n + 1) * sizeof(*list)->sessions[0]);
    (*list)->sessions[n] = session;
    (*list)->count = (uint32_t)n + 1;
}

static bool remembers(const struct group_seen *list, uint64_t session)
{
    for (size_t i = 0; list != NULL && i < list->count; i++) {
        if (list->sessions[i] == session) {
            return true;
        }
    }
    return false;
}

void groups_seen_add(struct group_entry *e, uint64_t session)
{
    remember(&e->seen, session, GROUP_SEEN_MAX);
}

void groups_refused_add(struct group_entry *e, uint64_t session)
{
    remember(&e->refused, session, GROUP_REFUSED_MAX);
}

bool groups_seen_by(const struct group_entry *e, uint64_t session)
{
    return remembers(e->seen, session);
}

bool groups_was_delivered(const struct group_entry *e, uint64_t session)
{
    bool holds = e->member != NULL && e->member->session == session &&
                 !e->offered && !e->parked;
    return holds || groups_seen_by(e, session);
}

bool groups_refused_by(const struct group_entry *e, uint64_t session)
{
    return e->refused != NULL && groups_is_refused(e) &&
           remembers(e->refused, session);
}

bool groups_ever_refused_by(const struct group_entry *e, uint64_t session)
{
    return remembers(e->refused, session);
}

/* ---- the last error */

void groups_set_error(struct groups *gs, struct group_entry *e,
                      struct bytes error)
{
    if (e->error != NULL) {
        gs->error_bytes -= groups_last_error(e).len;
        mem_free(e->error);
        e->error = NULL;
    }
    if (error.len > 0) {
        e->error = mem_strndup((const char *)error.p, error.len);
        gs->error_bytes += groups_last_error(e).len;
    }
}

uint64_t groups_error_bytes(const struct groups *gs)
{
    return gs->error_bytes;
}

/* ---- life */

void groups_entry_drop(struct groups *gs, struct group_entry *e,
                       enum group_drop why)
{
    e->group->counts.dropped[why]++;
    if (why != GROUP_DROP_EXPIRED) {
        handover_note_gap(e->group);
    }
    if (gs->events.dropped != NULL) {
        gs->events.dropped(gs->events.ctx, e, why);
    }
    job_end(e);
}

/* ---- with a member */

static void entry_assign(struct groups *gs, struct group_entry *e,
                         struct group_member *m)
{
    uint8_t qos = e->qos < m->qos ? e->qos : m->qos;
    /* QoS 1 waits for earlier offers, so that it does not overtake them. */
    bool offers = gs->level >= JOB_OFFERS_LEVEL && (qos == 2 || m->offers > 0);
    struct job_place place = {
        .state = offers ? JOB_STATE_OFFERED : JOB_STATE_ASSIGNED,
        .member = m,
        .time_ms = gs->now_ms,
        .handed = qos};
    rows_touch(gs->rows, &e->row);
    if (m->probe_due) {
        rows_touch(gs->rows, &m->row);
        m->probe_due = false;
    }
    if (e->deliveries < UINT16_MAX) {
        e->deliveries++;
    }
    groups_number(gs, &place);
    slow_start_note_job(gs, m);
    if (!m->group->life.had_worker) {
        handover_note_gap(m->group); /* the member may only be looking */
    }
    if (e->key != NULL) {
        groups_key_served(gs, e, m);
    }
    job_move(e, &place);
    groups_served(gs, e->group, m, e->node);
    groups_gate_pass(gs, e->group, e->body->message->published_ms);
    bool again = e->deliveries > 1;
    e->group->counts.delivered++;
    e->group->counts.redelivered += again;
    m->delivered++;
    m->redelivered += again;
    bool worker_times_it = gs->level >= GROUP_JOBS_LEVEL && e->handed > 0;
    gs->events.assign(gs->events.ctx, e, m, remembers(e->seen, m->session));
    /* Only now: QoS 2 that was handed to nobody has a deadline after all. */
    if (m->group->policy.ack_timeout_s != 0 && !worker_times_it) {
        groups_member_arm(gs, m);
    }
}

/* ---- who is next */

/* Is there somebody who has not refused it, or will be? A declared group keeps
 * messages for who comes. */
bool groups_is_wanted(const struct group_entry *e)
{
    if (e->overdue) {
        return true;
    }
    if (e->group->policy.declared || e->refused->count == GROUP_REFUSED_MAX) {
        return e->group->policy.declared;
    }
    LIST_FOREACH_LINK (it, &e->group->members) {
        const struct group_member *m =
            container_of(it, struct group_member, link);
        if ((m->node != 0 || m->durable) && !groups_refused_by(e, m->session)) {
            return true;
        }
    }
    return false;
}

/* What members have refused waits at the head for one that has not, and holds
 * nobody up, unless it is very much; without *to it ends: nobody is left. */
static struct group_entry *next_in(const struct group *g,
                                   const struct ordered *set,
                                   struct ordered_pos pos,
                                   struct group_member **to)
{
    struct group_entry *e = NULL;
    for (size_t passed = 0; (e = ordered_at(set, pos)) != NULL;
         pos = ordered_next(set, pos)) {
        if (groups_is_suspect(e) && set != &g->suspects) {
            continue;
        }
        *to = groups_choose(g, e);
        if (*to != NULL) {
            return e;
        }
        if (!groups_is_refused(e) ||
            (passed == GROUP_PASSED_MAX && g->groups->level < RETRY_LEVEL)) {
            return NULL;
        }
        if (!groups_is_wanted(e) || passed++ == GROUP_PASSED_MAX) {
            return e;
        }
    }
    return NULL;
}

static struct group_entry *next_of(const struct groups *gs, struct group *g,
                                   struct group_member **to)
{
    *to = NULL;
    if (group_is_abandoned(g)) {
        return handover_waits(g) ? NULL
                                 : ordered_at(&g->waiting, ordered_first());
    }
    if (g->policy.sink) {
        return NULL; /* the leader reads what waits */
    }
    if (!groups_gate_admits(gs, g)) {
        return NULL;
    }
    struct group_entry *probe = groups_next_probe(gs, g, to);
    if (probe != NULL) {
        return probe;
    }
    if (g->keys != NULL) {
        return groups_keys_next(g, to);
    }
    struct group_entry *dealt = groups_deal(g, to);
    if (dealt != NULL || g->ready.count == 0) {
        return dealt;
    }
    struct group_entry *e = g->suspects.count > 0
                                ? next_in(g, &g->suspects, ordered_first(), to)
                                : NULL;
    return e != NULL ? e : next_in(g, &g->waiting, groups_suspects_skip(g), to);
}

/* No member can get this entry now, and it is in the way. */
static void set_aside(struct groups *gs, struct group_entry *e)
{
    if (group_is_abandoned(e->group) && e->group->stream.reads) {
        if (gs->level < STREAM_GAPS_LEVEL || e->group->policy.private_reader) {
            job_end(e);
        } else if (stream_job_is_last_copy(e)) {
            groups_entry_bury(gs, e, LETTER_NO_CONSUMER, 0);
        } else {
            groups_entry_drop(gs, e, GROUP_DROP_MEMBER);
        }
    } else if (group_is_abandoned(e->group)) {
        groups_entry_bury(gs, e, LETTER_NO_CONSUMER, 0);
    } else if (groups_is_wanted(e)) {
        job_move(e, &(struct job_place){
                        .state = JOB_STATE_BACKOFF,
                        .time_ms = gs->now_ms + GROUP_REFUSED_DEFER_MS});
    } else {
        groups_entry_bury(gs, e, LETTER_DENIED, 0);
    }
}

void groups_serve(struct groups *gs, struct group *g)
{
    if (g->busy) {
        return;
    }
    g->busy = true;
    struct group_member *to = NULL;
    struct group_entry *e = NULL;
    while ((e = next_of(gs, g, &to)) != NULL ||
           (e = groups_rebalance(gs, g, &to)) != NULL) {
        enum group_drop why = GROUP_DROP_EXPIRED;
        bool ended = groups_entry_ended(gs, e, &why);
        if (!ended && to != NULL) {
            entry_assign(gs, e, to);
        } else if (gs->budget == 0) {
            groups_group_arm(gs, g);
            break; /* groups_expire() goes on */
        } else if (ended) {
            gs->budget--;
            groups_entry_age_out(gs, e, why);
        } else if (g->life.handover.active) {
            gs->budget--;
            handover_entry(gs, e);
        } else {
            gs->budget--;
            set_aside(gs, e);
        }
    }
    g->busy = false;
    groups_gate_review(gs, g);
    group_wake_lanes(g);
}

/* ---- its limits */

static bool exceeds(const struct share_policy *p, size_t count, uint64_t bytes)
{
    return (p->max_messages != 0 && count > p->max_messages) ||
           (p->max_bytes != 0 && bytes > p->max_bytes);
}

static bool is_over(const struct group *g)
{
    return exceeds(&g->policy, group_waiting(g), group_waiting_bytes(g));
}

bool groups_reject(struct group *g, const struct message *msg)
{
    bool rejects = g->durable && g->policy.overflow == SHARE_REJECT &&
                   (!group_skips_at_limits(g) ||
                    group_keeps_refusing(g, g->groups->now_ms)) &&
                   exceeds(&g->policy, group_waiting(g) + 1,
                           group_waiting_bytes(g) + message_size(msg));
    g->counts.dropped[GROUP_DROP_FULL] += rejects;
    return rejects;
}

struct group_entry *groups_oldest(const struct group *g)
{
    struct group_entry *e = ordered_at(&g->waiting, ordered_first());
    struct group_entry *retry = ordered_at(&g->deferred, ordered_first());
    return e == NULL || (retry != NULL && retry->row.key < e->row.key) ? retry
                                                                       : e;
}

/* The rest follows when REFILL has brought more of the lane. */
static void drop_oldest(struct groups *gs, struct group *g)
{
    size_t budget = gs->budget;
    for (; is_over(g) && group_head_count(g) > 0 && gs->budget > 0 &&
           group_oldest_side(g) == NULL;
         gs->budget--) {
        groups_entry_drop(gs, groups_oldest(g), GROUP_DROP_FULL);
    }
    if (gs->budget < budget && groups_keys_unblock(g)) {
        groups_serve(gs, g);
    }
}

bool groups_drops_newest(const struct group *g, const struct message *msg)
{
    const struct share_policy *p = &g->policy;
    if (p->overflow == SHARE_DROP_OLDEST) {
        return exceeds(p, 0, message_size(msg));
    }
    return exceeds(p, group_waiting(g) + 1,
                   group_waiting_bytes(g) + message_size(msg));
}

/* The entry may be with a member by now, or finished. */
static int keep_limits(struct groups *gs, struct group *g, uint64_t entry_id)
{
    const struct share_policy *p = &g->policy;
    struct group_entry *e = groups_entry(gs, entry_id);
    bool waits = e != NULL && e->state == GROUP_ENTRY_WAITING;
    bool fits = !waits || p->max_bytes == 0 ||
                message_size(e->body->message) <= p->max_bytes;
    if (p->overflow == SHARE_DROP_OLDEST && fits) {
        drop_oldest(gs, g);
        return 0;
    }
    if (waits) {
        groups_entry_drop(gs, e, GROUP_DROP_FULL);
        handover_note_missed(g);
    }
    return waits && p->overflow == SHARE_REJECT ? ERR_FULL : 0;
}

void groups_add(struct groups *gs, struct group *g, uint64_t entry_id,
                struct body *body, const struct group_origin *origin)
{
    assert(body->message->qos > 0 || gs->level >= AWAITED_TIMERS_LEVEL);
    rows_persist(gs->rows, &g->row);
    struct group_entry *e = job_create(g, entry_id, body);
    e->publisher = origin->publisher;
    e->marks = origin->marks;
    e->due_ms = gs->level >= JOB_DUE_LEVEL ? origin->due_ms : 0;
    e->node = (uint8_t)(origin->node % GROUP_NODES);
    rows_add(gs->rows, &e->row, ROW_GROUP_ENTRY, entry_id);
    job_requeue(e);
}

void groups_settle(struct groups *gs, struct group *g)
{
    groups_serve(gs, g);
    if (g->policy.overflow == SHARE_DROP_OLDEST) {
        /* One REFILL brings more than a command may usually drop. */
        gs->budget += g->lane != NULL ? g->waiting.count : 0;
        drop_oldest(gs, g);
    }
    groups_group_review(gs, g);
}

void groups_remove(struct groups *gs, struct group_entry *e)
{
    assert(e->member == NULL);
    job_end(e);
}

int groups_enqueue(struct groups *gs, struct group *g, uint64_t entry_id,
                   struct body *body, const struct group_origin *origin)
{
    groups_add(gs, g, entry_id, body, origin);
    groups_serve(gs, g);
    return is_over(g) ? keep_limits(gs, g, entry_id) : 0;
}

int groups_done(struct groups *gs, struct group *g, uint64_t entry_id)
{
    struct group_entry *e = groups_entry(gs, entry_id);
    if (e == NULL || e->group != g) {
        return ERR_NOTFOUND;
    }
    groups_recall_overtaken(gs, e);
    groups_suspects_clear(gs, e);
    job_balance_add(&g->balance, (int64_t)message_size(e->body->message));
    job_end(e);
    groups_serve(gs, g);
    groups_group_review(gs, g);
    return 0;
}

static void end_drain(struct groups *gs, struct group *g)
{
    if (groups_keys_unblock(g) && g->waiting.count > 0) {
        groups_gate_wake_in(gs, g, GROUP_PURGE_PAUSE_MS);
    }
    groups_group_review(gs, g);
}

size_t groups_drain(struct groups *gs, struct group *g, size_t max)
{
    size_t n = 0;
    for (; n < max && group_head_count(g) > 0; n++) {
        groups_entry_drop(gs, groups_oldest(g), GROUP_DROP_DRAINED);
    }
    end_drain(gs, g);
    return n;
}

/* The retries are in order of time, so a later job may precede older ones.
 * Dropping changes the set, so the ids are collected first. */
static size_t drain_deferred(struct groups *gs, struct group *g, size_t max,
                             uint64_t last_id)
{
    uint64_t *ids = mem_zalloc(max + 1, sizeof *ids);
    size_t count = 0;
    struct group_entry *e = NULL;
    for (struct ordered_pos pos = ordered_first();
         count < max && (e = ordered_at(&g->deferred, pos)) != NULL;
         pos = ordered_next(&g->deferred, pos)) {
        if (e->row.key <= last_id) {
            ids[count++] = e->row.key;
        }
    }
    size_t n = 0;
    for (size_t i = 0; i < count; i++) {
        e = groups_entry(gs, ids[i]);
        if (e != NULL && e->member == NULL) {
            groups_entry_drop(gs, e, GROUP_DROP_DRAINED);
            n++;
        }
    }
    mem_free(ids);
    return n;
}

size_t groups_drain_until(struct groups *gs, struct group *g, size_t max,
                          uint64_t last_id)
{
    size_t n = drain_deferred(gs, g, max, last_id);
    for (; n < max; n++) {
        struct group_entry *e = ordered_at(&g->waiting, ordered_first());
        if (e == NULL || e->row.key > last_id) {
            break;
        }
        groups_entry_drop(gs, e, GROUP_DROP_DRAINED);
    }
    end_drain(gs, g);
    return n;
}
