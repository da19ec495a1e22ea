#include "broker/state/model/side_lanes.h"

#include "base/counter.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "broker/mqtt/levels.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/ground/store/lane_stubs.h"
#include "broker/state/ground/store/lane_sweeps.h"
#include "broker/state/model/backlog_private.h"
#include "broker/state/model/history.h"
#include "broker/state/model/job_ends.h"
#include "broker/state/model/sinks.h"

#include <assert.h>

/* ---- records */

bool lane_job_decode(struct lane_job *out, const struct lane *lane,
                     struct bytes note)
{
    struct reader r = reader_of(note);
    *out = (struct lane_job){0};
    unsigned node = reader_u8(&r);
    out->origin.node = node & ~BACKLOG_NOTE_HAS_DUE;
    out->origin.publisher = reader_u32(&r);
    if ((node & BACKLOG_NOTE_HAS_DUE) != 0) {
        out->origin.due_ms = reader_uvarint(&r);
    }
    if (lane->kind != LANE_SIDE) {
        return reader_done(&r);
    }
    out->id = reader_uvarint(&r);
    out->due_ms = reader_uvarint(&r);
    out->history = reader_bytes(&r, reader_left(&r));
    return !r.failed && out->id != 0;
}

/* `e` is the job's entry, or NULL if it has no history. The record lives until
 * the next use of m->note. */
static struct lane_record record_of(struct machine *m, const struct body *body,
                                    const struct lane_job *job,
                                    const struct group_entry *e)
{
    struct lane_record record = backlog_group_record(m, body, &job->origin);
    buf_add_uvarint(&m->note, job->id);
    buf_add_uvarint(&m->note, job->due_ms);
    if (e != NULL) {
        groups_history_encode(m->groups, e, &m->note);
    }
    record.note = buf_bytes(&m->note);
    return record;
}

/* ---- finding lanes */

struct lane *side_lane_of_key(const struct group *g, uint64_t key)
{
    struct lane *lane = lane_sides_find(g->sides, key);
    return lane != NULL ? lane
                        : lane_sides_find(g->sides, groups_bucket(g, key));
}

struct lane *side_lane_of_message(const struct group *g,
                                  const struct message *msg,
                                  const struct group_origin *origin)
{
    if (g->sides != NULL && g->policy.sink) {
        return side_lane_of_key(g, sink_order_key(msg));
    }
    if (g->sides == NULL || g->keys == NULL) {
        return NULL;
    }
    return side_lane_of_key(g, groups_message_key(g, msg, origin->publisher));
}

unsigned side_lane_count(const struct group *g, bool has_key)
{
    if (g->sides == NULL) {
        return 0;
    }
    return (unsigned)(has_key ? g->sides->by_key.count
                              : g->sides->retries.count);
}

bool side_lane_is_due(const struct lane *lane, uint64_t due_ms, uint64_t now_ms)
{
    return due_ms <= now_ms || due_ms <= lane->side->released_ms;
}

bool side_lane_for_retry(const struct group *g, uint64_t due_ms,
                         struct lane **out)
{
    *out = NULL;
    struct lane *l = NULL;
    for (size_t i = 0; (l = lane_sides_retry(g->sides, i)) != NULL; i++) {
        const struct lane_side *side = l->side;
        if (side->last_due_ms <= due_ms && side->released_ms < due_ms &&
            lane_span(l) < LANE_COUNT_MAX &&
            (*out == NULL || side->last_due_ms > (*out)->side->last_due_ms)) {
            *out = l;
        }
    }
    return *out != NULL || side_lane_count(g, false) < SIDE_RETRY_LANES_MAX;
}

/* ---- into a lane */

static void account(struct lane *lane, const struct body *body, uint64_t due_ms)
{
    const struct message *msg = body->message;
    struct lane_side *side = lane_side_change(lane);
    if (due_ms > side->last_due_ms) {
        side->last_due_ms = due_ms;
    }
    if (side->oldest_ms == 0 || msg->published_ms < side->oldest_ms) {
        side->oldest_ms = msg->published_ms;
    }
    if (msg->expires_ms != 0 && lane->timed == 0) {
        lane_trim_at(lane,
                     msg->expires_ms); /* its timer may wait for a retry */
    }
}

void side_lane_append(struct machine *m, struct lane *lane,
                      const struct body *body, const struct lane_job *job)
{
    const struct lane_record record = record_of(m, body, job, NULL);
    account(lane, body, 0);
    backlog_append(m, lane, &record);
}

/* Call when the entry's record has been added. There are at most as many stubs
 * as there can be key lanes. Beyond that, a late answer is not accepted. An
 * answer seldom follows a rejection, so rejected jobs get a quarter of them. */
static void expect_answer(const struct machine *m, const struct group_entry *e,
                          struct lane *lane)
{
    const uint64_t *sessions = NULL;
    uint32_t count = groups_late_sessions(e, &sessions);
    bool has_stubs = machine_level(m) >= JOB_STUBS_LEVEL;
    bool may_answer = false;
    for (uint32_t i = 0; i < count; i++) {
        may_answer |= !has_stubs || session_by_id(m, sessions[i]) != NULL;
    }
    if (!may_answer) {
        return;
    }
    uint64_t stubs_max = backlog_key_lanes_max(m) / (e->answered ? 4 : 1);
    if (has_stubs && lane_stubs_count(m->lanes) < stubs_max) {
        lane_stub_add(lane, lane->side->has_key ? lane->front : lane->back - 1,
                      e->row.key, sessions, count);
    } else if (!e->answered) {
        lane_side_note_job(lane, e->row.key, lane->side->has_key);
    }
}

static void shelve(struct machine *m, struct group_entry *e, struct lane *lane,
                   uint64_t due_ms)
{
    const struct lane_job job = {
        .origin = group_entry_origin(e), .id = e->row.key, .due_ms = due_ms};
    const struct lane_record record = record_of(m, e->body, &job, e);
    account(lane, e->body, job.due_ms);
    if (lane->side->has_key) {
        lane_prepend(lane, &record);
    } else {
        lane_append(lane, &record);
    }
    expect_answer(m, e, lane);
    groups_shelve(m->groups, e);
    machine_counted(m, COUNTER_BACKLOG_SHELVED);
}

static struct lane *open_retry_lane(struct machine *m, struct group *g,
                                    uint64_t due_ms)
{
    struct lane *lane = lanes_open_side(m->lanes, g->row.key, &g->sides, NULL);
    lane->side->front_due_ms = due_ms;
    lane_set_holder(lane, g->charge.holder);
    return lane;
}

/* Ends at a whole UTF-8 character. NULL for an empty text. */
static char *label_of(struct bytes text)
{
    size_t len = utf8_truncate(text, LANE_LABEL_MAX).len;
    return len > 0 ? mem_strndup((const char *)text.p, len) : NULL;
}

static struct lane *open_key_lane(struct machine *m,
                                  const struct group_entry *e,
                                  const struct key_move *move)
{
    struct group *g = e->group;
    const struct message *msg = e->body->message;
    uint64_t key = move->exact ? move->key : groups_bucket(g, move->key);
    struct lane *lane = lanes_open_side(m->lanes, g->row.key, &g->sides, &key);
    lane_set_holder(lane, g->charge.holder);
    lane->side->is_exact = move->exact;
    if (move->exact) {
        lane->side->label = label_of(g->policy.sink ? message_topic(msg)
                                                    : groups_key_text(g, msg));
    }
    return lane;
}

void side_lane_shelve_retry(struct machine *m, struct group_entry *e,
                            struct lane *lane)
{
    assert(groups_is_in_backoff(e));
    if (lane == NULL) {
        lane = open_retry_lane(m, e->group, e->assigned_ms);
    }
    shelve(m, e, lane, e->assigned_ms);
}

void side_lane_shelve_key(struct machine *m, struct group_entry *e,
                          const struct key_move *move)
{
    struct lane *lane = side_lane_of_key(e->group, move->key);
    lane = lane != NULL ? lane : open_key_lane(m, e, move);
    lane_side_set_after(lane,
                        move->previous != 0 ? move->previous : e->row.key);
    struct lane_side *side = lane->side;
    if (move->due_ms != 0 && machine_level(m) >= GROUP_KEYS_LEVEL) {
        side->backoffs++;
        if (side->released_ms >= move->due_ms) {
            side->released_ms = move->due_ms - 1; /* it has failed again */
        }
    }
    side->front_due_ms = move->due_ms;
    side->streak = 0;
    shelve(m, e, lane, move->due_ms);
}

static struct lane *earliest_retry_lane(const struct group *g)
{
    struct lane *best = NULL;
    struct lane *l = NULL;
    for (size_t i = 0; (l = lane_sides_retry(g->sides, i)) != NULL; i++) {
        if (lane_span(l) < LANE_COUNT_MAX &&
            (best == NULL || l->side->last_due_ms < best->side->last_due_ms)) {
            best = l;
        }
    }
    return best;
}

void side_lane_hold_retry(struct machine *m, struct group_entry *e,
                          uint64_t due_ms)
{
    struct lane *lane = NULL;
    if (!side_lane_for_retry(e->group, due_ms, &lane)) {
        lane = earliest_retry_lane(e->group);
    }
    if (lane == NULL) {
        lane = open_retry_lane(m, e->group, due_ms);
    }
    shelve(m, e, lane, due_ms);
}

/* ---- out of a lane */

void side_lane_restore(struct machine *m, struct lane *lane, struct body *body,
                       const struct lane_job *job, bool early)
{
    struct group *g = groups_get(m->groups, lane->owner);
    bool id_is_free =
        job->id <= m->last_id && groups_entry(m->groups, job->id) == NULL;
    uint64_t id = id_is_free && !g->policy.sink ? job->id : machine_new_id(m);
    if (g->policy.sink) {
        lane_side_set_after(lane, id);
    }
    struct group_entry *e =
        job->history.len > 0
            ? groups_unshelve(m->groups, g, id, body, job->history)
            : NULL;
    if (e == NULL) {
        groups_add(m->groups, g, id, body, &job->origin);
    } else if (groups_is_in_backoff(e) &&
               (early ||
                side_lane_is_due(lane, e->assigned_ms, m->at.stamp_ms))) {
        groups_retry(m->groups, e);
    }
    if (lane->side->has_key && machine_level(m) >= GROUP_KEYS_LEVEL) {
        lane->side->streak++;
        lane_queue_set(lane, NULL);
        groups_note_refilled(groups_entry(m->groups, id));
    }
}

bool side_lane_drop_finished(struct machine *m, const struct lane *lane,
                             const struct body *body,
                             const struct lane_job *job)
{
    uint64_t consumer = lane_stub_take(m->lanes, job->id);
    struct group_entry *e =
        consumer != 0
            ? groups_unshelve(m->groups, groups_get(m->groups, lane->owner),
                              job->id, body, job->history)
            : NULL;
    if (e != NULL) {
        history_note_job(
            m, e, consumer,
            (struct history_record){.outcome = HISTORY_ACKNOWLEDGED,
                                    .reason = bytes_str("late")});
        job_ends_note_success(m, e->group, e->body->message);
        job_sets_note_done(&m->sets, e->marks.set);
        groups_remove(m->groups, e);
    }
    return consumer != 0;
}

/* ---- all lanes of a group */

uint64_t side_lanes_release(struct group *g)
{
    lane_sides_release(g->sides);
    return lane_sides_sums(g->sides).backoffs;
}

bool side_lanes_release_is_pending(const struct machine *m, struct bytes name)
{
    const struct group *g = groups_named(m->groups, name);
    if (g == NULL) {
        return false;
    }
    for (const struct lane_sweep *s = lane_sweeps_first(m->lanes); s != NULL;
         s = s->next) {
        if (s->kind == LANE_SWEEP_RELEASE && s->owner == g->row.key) {
            return true;
        }
    }
    return g->gate.release_ms != 0;
}

void side_lanes_discard(struct group *g)
{
    if (lane_sides_need_sweep(g->sides)) {
        lane_queue_flush(&g->refills);
        LIST_FOREACH_LINK (it, &g->members) {
            lane_queue_flush(
                &container_of(it, struct group_member, link)->refills);
        }
    }
    lane_sides_discard(g->sides);
}

static const struct lane_sides *sides_of(const struct machine *m,
                                         const struct lane_sweep *s)
{
    const struct group *g = groups_get(m->groups, s->owner);
    return g != NULL ? g->sides : NULL;
}

static struct lane_sweep *ready_sweep(const struct machine *m)
{
    struct lane_sweep *s = lane_sweeps_first(m->lanes);
    while (s != NULL && !lane_sweep_is_ready(s, sides_of(m, s))) {
        s = s->next;
    }
    return s;
}

bool side_lanes_can_sweep(const struct machine *m)
{
    return ready_sweep(m) != NULL;
}

void side_lanes_sweep(struct machine *m)
{
    struct lane_sweep *s = ready_sweep(m);
    if (s != NULL) {
        lane_sweep_advance(m->lanes, s, sides_of(m, s));
    }
}
