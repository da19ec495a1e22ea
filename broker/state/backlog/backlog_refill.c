/* REFILL and SHELVE: messages move between lanes and heads. */
#include "broker/state/backlog/backlog_refill.h"

#include "base/counter.h"
#include "base/mem.h"
#include "base/planted.h"
#include "base/saturating.h"
#include "broker/mqtt/identity.h"
#include "broker/mqtt/levels.h"
#include "broker/state/backlog/incoming_plan.h"
#include "broker/state/backlog/letter_shares.h"
#include "broker/state/backlog/stream_copy.h"
#include "broker/state/backlog/unusable.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/ground/groups/handover.h"
#include "broker/state/ground/groups/waiting.h"
#include "broker/state/ground/store/lane_sweeps.h"
#include "broker/state/model/held_topics.h"
#include "broker/state/model/history.h"
#include "broker/state/model/job_ends.h"
#include "broker/state/model/latest_only.h"
#include "broker/state/model/side_lanes.h"
#include "broker/state/model/stream_readers.h"
#include "broker/state/routing/incoming.h"
#include "broker/state/routing/letter_flood.h"
#include "broker/state/routing/letter_threshold.h"
#include "broker/state/routing/letters_private.h"
#include "broker/state/stalls/observer.h"
#include "broker/state/stalls/stalls.h"

#include <assert.h>

/* ---- encoding */

enum { RECEIPT_TIMED = 1U << 0, RECEIPT_MARKED = 1U << 1 };

void refill_put_run(struct buf *out, const struct refill_run *run)
{
    buf_add_u32(out, run->lane);
    buf_add_u8(out, (uint8_t)run->action);
    buf_add_u32(out, run->from);
    buf_add_u32(out, run->span);
    buf_add_u32(out, run->count);
}

static bool next_run(struct reader *r, struct refill_run *out)
{
    out->lane = reader_u32(r);
    uint8_t action = reader_u8(r);
    out->action = (enum refill_action)action;
    out->from = reader_u32(r);
    out->span = reader_u32(r);
    out->count = reader_u32(r);
    return !r->failed && action < REFILL_ACTIONS;
}

/* One number has both, since there are no tags below level 9. */
static void put_length(struct buf *out, uint32_t length, uint32_t tag_bytes)
{
    buf_add_uvarint(out, (uint64_t)tag_bytes << 32U | length);
}

static uint32_t read_length(struct reader *r, uint32_t *tag_bytes)
{
    uint64_t both = reader_uvarint(r);
    *tag_bytes = (uint32_t)min_u64(both >> 32U, (uint32_t)both);
    return (uint32_t)both;
}

void refill_put_record(struct buf *out, const struct lane_receipt *receipt,
                       struct bytes value)
{
    buf_add_u32(out, receipt->position);
    buf_add_uvarint(out, receipt->size);
    put_length(out, receipt->length, receipt->tag_bytes);
    buf_add_u32(out, receipt->crc);
    buf_add_u8(out, (receipt->timed ? RECEIPT_TIMED : 0) |
                        (job_marks_exist(receipt->marks) ? RECEIPT_MARKED : 0));
    job_marks_encode(out, receipt->marks);
    buf_add_uvarint(out, receipt->shelf);
    buf_add_blob(out, value);
}

static bool is_intact(struct bytes value, uint32_t crc)
{
    return value.len == 0 || hash_crc32c(0, value.p, value.len) == crc;
}

static bool next_record(struct reader *r, struct lane_receipt *out,
                        struct bytes *value)
{
    out->position = reader_u32(r);
    out->size = (uint32_t)reader_uvarint(r);
    out->length = read_length(r, &out->tag_bytes);
    out->crc = reader_u32(r);
    unsigned flags = reader_u8(r);
    out->timed = (flags & RECEIPT_TIMED) != 0;
    out->marks = (flags & RECEIPT_MARKED) != 0 ? job_marks_decode(r)
                                               : (struct job_marks){0};
    out->shelf = reader_uvarint(r);
    *value = reader_blob(r);
    r->failed |= !is_intact(*value, out->crc);
    return !r->failed;
}

void refill_put_shelf(struct buf *out, const struct shelf_receipt *receipt,
                      struct bytes value)
{
    buf_add_uvarint(out, receipt->id);
    buf_add_uvarint(out, receipt->refs);
    put_length(out, receipt->length, receipt->tag_bytes);
    buf_add_u32(out, receipt->crc);
    buf_add_blob(out, value);
}

/* ---- REFILL */

struct shelf {
    struct shelf_receipt receipt;
    struct bytes value;
    bool used;
};

struct refilling {
    struct machine *m;
    struct u64map shelves; /* struct shelf by id */
    struct letter_answers answers;
};

static bool read_shelves(struct refilling *f, struct bytes list)
{
    struct reader r = reader_of(list);
    while (!r.failed && reader_left(&r) > 0) {
        struct shelf *s = mem_zalloc(1, sizeof *s);
        s->receipt.id = reader_uvarint(&r);
        s->receipt.refs = (uint32_t)reader_uvarint(&r);
        s->receipt.length = read_length(&r, &s->receipt.tag_bytes);
        s->receipt.crc = reader_u32(&r);
        s->value = reader_blob(&r);
        r.failed |= !is_intact(s->value, s->receipt.crc);
        mem_free(u64map_put(&f->shelves, s->receipt.id, s));
    }
    return !r.failed;
}

/* The order does not matter: each shelf has rows of its own. */
static void release_shelves(struct refilling *f)
{
    size_t cursor = 0;
    uint64_t id = 0;
    struct shelf *s = NULL;
    while ((s = u64map_next(&f->shelves, &cursor, &id)) != NULL) {
        if (s->used) {
            lanes_set_shelf(f->m->lanes, &s->receipt);
        }
        mem_free(s);
    }
    u64map_close(&f->shelves);
}

static bool decode(const struct refilling *f, struct bytes value,
                   struct lane_record *out)
{
    if (!lane_record_decode(out, value)) {
        return false;
    }
    const struct shelf *s = u64map_get(&f->shelves, out->shelf);
    return out->shelf == 0 ||
           (s != NULL && lane_shelf_decode(&out->message, s->value));
}

/* Another queue may hold the same message already. Returns a reference. */
static struct body *body_of(struct machine *m, const struct lane_record *record)
{
    struct body *body = bodies_get(m->bodies, record->id);
    if (body != NULL) {
        return body_ref(body);
    }
    struct message *msg = message_create(&record->message);
    body = body_add(m->bodies, record->id, msg);
    message_unref(msg);
    return body;
}

static bool restore_to_session(struct machine *m, const struct lane *lane,
                               const struct lane_record *record,
                               struct body *body)
{
    struct queue_new n;
    if (!backlog_session_note(m, record->note, &n)) {
        return false;
    }
    n.body = body;
    struct session *s = session_by_id(m, lane->owner);
    if (lane->topic_key != 0 || !held_topics_divert(m, s, &n)) {
        queue_add(m, s, &n);
    }
    return true;
}

bool refill_is_sought(const struct lane *lane, const struct lane_record *record,
                      const struct lane_request *search)
{
    struct lane_job job;
    uint64_t msgid = identity_number(record->message.publisher, record->id);
    return search->id != 0 &&
           (search->id == msgid || (lane_job_decode(&job, lane, record->note) &&
                                    search->id == job.id));
}

static const struct lane_request *search_for(const struct lane *lane,
                                             const struct lane_record *record,
                                             bool retry)
{
    for (uint32_t i = 0; i < lane->request_count; i++) {
        const struct lane_request *search = &lane->requests[i];
        if (search->replay == retry && refill_is_sought(lane, record, search)) {
            return search;
        }
    }
    const struct lane_sweep *s = NULL;
    while ((s = lane_sweeps_next_search(lane->lanes, lane->owner, s)) != NULL) {
        if (s->search.replay == retry &&
            refill_is_sought(lane, record, &s->search)) {
            return &s->search;
        }
    }
    return NULL;
}

/* Does an operator's request to retry or to delete wait for this record? A job
 * may leave its lane before the search reaches it. */
static bool claim_search(struct machine *m, struct lane *lane,
                         const struct lane_record *record, bool retry)
{
    const struct lane_request *search = search_for(lane, record, retry);
    if (search == NULL) {
        return false;
    }
    const struct group *g = groups_get(m->groups, lane->owner);
    ticket_count(m, search->ticket);
    lane_search_end(lane, g->sides, g->lane, *search);
    return true;
}

/* The jobs that are still in the side lane come after this one. */
static void note_departure(struct lane *lane, const struct lane_job *job,
                           const struct lane_record *record)
{
    lane_side_change(lane)->oldest_ms = record->message.published_ms;
    if (job->id > lane->side->after_id) {
        lane_side_set_after(lane, job->id);
    }
}

static void requeue(struct machine *m, struct lane *lane,
                    const struct lane_record *record, struct body *body,
                    struct lane_job *job)
{
    if (lane->kind == LANE_SIDE) {
        side_lane_restore(m, lane, body, job,
                          claim_search(m, lane, record, true));
        return;
    }
    struct group *g = groups_get(m->groups, lane->owner);
    struct lane *key_lane =
        side_lane_of_message(g, body->message, &job->origin);
    job->id = machine_new_id(m);
    if (key_lane != NULL) {
        side_lane_append(m, key_lane, body, job);
    } else {
        groups_add(m->groups, g, job->id, body, &job->origin);
    }
}

static bool restore_to_group(struct machine *m, struct lane *lane,
                             const struct lane_record *record,
                             struct body *body, enum refill_action action)
{
    struct group *g = groups_get(m->groups, lane->owner);
    struct lane_job job;
    if (!lane_job_decode(&job, lane, record->note)) {
        return false;
    }
    job.origin.marks = record->marks;
    if (lane->kind == LANE_SIDE && action != REFILL_SEARCH) {
        note_departure(lane, &job, record);
    }
    if (job.due_ms != 0 && lane->side->backoffs > 0) {
        lane_side_change(lane)->backoffs--;
    }
    if (lane->kind == LANE_SIDE &&
        side_lane_drop_finished(m, lane, body, &job)) {
        return true;
    }
    if (claim_search(m, lane, record, false)) {
        g->counts.dropped[GROUP_DROP_DRAINED]++;
        machine_group_dropped(m, g, COUNTER_DELIVERY_DROPPED_DRAINED, 1);
        history_note_drop(m, g, body, GROUP_DROP_DRAINED);
        job_ends_note_failure(m, g, body->message,
                              group_drop_name(GROUP_DROP_DRAINED),
                              (struct bytes){0});
        handover_note_gap(g);
        return true;
    }
    if (action == REFILL_OVERFLOW) {
        g->counts.dropped[GROUP_DROP_FULL]++;
        machine_group_dropped(m, g, COUNTER_DELIVERY_DROPPED_QUEUE_FULL, 1);
        history_note_drop(m, g, body, GROUP_DROP_FULL);
        job_ends_note_failure(m, g, body->message,
                              group_drop_name(GROUP_DROP_FULL),
                              (struct bytes){0});
        handover_note_gap(g);
        return true;
    }
    struct body *newer = latest_only_exchange(m, g, body, &job);
    requeue(m, lane, record, newer != NULL ? newer : body, &job);
    if (newer != NULL) {
        body_unref(m->bodies, newer);
    }
    return true;
}

/* Passes the record to the lane's owner, without delivering it yet. False if it
 * is malformed. */
static bool restore(struct machine *m, struct lane *lane,
                    const struct lane_record *record, enum refill_action action)
{
    if (record->id > m->last_id) {
        return false;
    }
    struct body *body = body_of(m, record);
    bool takes_qos0 =
        machine_level(m) >= AWAITED_TIMERS_LEVEL && lane->kind != LANE_SESSION;
    bool valid = (body->message->qos > 0 || takes_qos0) &&
                 (lane->kind == LANE_SESSION
                      ? restore_to_session(m, lane, record, body)
                      : restore_to_group(m, lane, record, body, action));
    body_unref(m->bodies, body);
    machine_counted(m, COUNTER_BACKLOG_REFILLED);
    return valid;
}

static bool isolates(const struct machine *m)
{
    return machine_level(m) >= REFILL_ISOLATION_LEVEL;
}

/* False if the record must stay in its lane. */
static bool restore_or_set_aside(struct machine *m, struct lane *lane,
                                 const struct lane_record *record,
                                 enum refill_action action)
{
    const struct observed_message observed = {.parts = &record->message,
                                              .lane = lane};
    if (!observer_begin_message(m, &observed)) {
        return true;
    }
    bool restored = restore(m, lane, record, action);
    if (!restored && isolates(m)) {
        unusable_set_aside(m, lane, record);
    }
    observer_end_message(m);
    return restored || isolates(m);
}

/* Is the run one that the leader can have planned for this lane? The lane may
 * have become an orphan since. */
static bool run_fits(const struct lane *lane, const struct refill_run *run)
{
    if (lane == NULL || run->count > run->span || run->count > lane->count ||
        lane_discarded_by(lane) != NULL) {
        return false;
    }
    uint64_t end = (uint64_t)(run->from - lane->front) + run->span;
    bool requested =
        lane->request_count > 0 && (run->span == 0 || end <= lane_span(lane));
    if (run->action == REFILL_SEARCH) {
        return requested && lane_is_of_group(lane) && run->count <= 1;
    }
    if (run->action == REFILL_PRUNE) {
        return end <= lane_span(lane);
    }
    if (run->span - run->count > lane_span(lane) - lane->count) {
        return false;
    }
    if (run->action == REFILL_REQUEST) {
        return requested && lane->kind == LANE_NAMED;
    }
    if ((run->action == REFILL_OVERFLOW && lane->kind != LANE_SIDE) ||
        (run->action == REFILL_CATCH_UP &&
         held_key_is_incoming(lane->topic_key))) {
        return false;
    }
    return run->from == lane->front && end <= lane_span(lane) &&
           ((lane->kind != LANE_NAMED && lane->kind != LANE_STREAM) ||
            run->action == REFILL_TRIM);
}

/* What becomes of one record of a run. */
enum verdict {
    RECORD_MALFORMED,
    RECORD_LEAVES,
    RECORD_MOVES, /* a trimmed letter with a value; see letter_flood.h */
    RECORD_STAYS,
    RECORD_ENDS_RUN, /* it stays, and so do the rest */
};

static bool overflows(const struct machine *m, const struct lane *lane)
{
    const struct group *g = groups_get(m->groups, lane->owner);
    struct group_excess excess = group_excess(g);
    return g->policy.overflow == SHARE_DROP_OLDEST &&
           excess.count + excess.bytes > 0;
}

/* Older jobs of its key may have joined the lane since a retry was requested.
 */
static bool would_overtake(const struct lane *lane,
                           const struct refill_run *run)
{
    return lane->requests[0].replay && lane->kind == LANE_SIDE &&
           lane->side->has_key && run->from != lane->front;
}

static enum verdict replay(struct refilling *f, const struct lane *lane,
                           const struct lane_record *record)
{
    static const enum verdict of_letter[] = {
        [LETTER_MALFORMED] = RECORD_MALFORMED,
        [LETTER_REPLAYED] = RECORD_LEAVES,
        [LETTER_STAYS] = RECORD_STAYS,
        [LETTER_NO_ROOM] = RECORD_ENDS_RUN};
    const struct observed_message observed = {.parts = &record->message,
                                              .lane = lane};
    if (!observer_begin_message(f->m, &observed)) {
        return RECORD_LEAVES;
    }
    enum letter_fate fate = letters_replay(f->m, lane, record, &f->answers);
    observer_end_message(f->m);
    if (fate == LETTER_MALFORMED && isolates(f->m)) {
        stalls_note_unusable(f->m, lane);
        return RECORD_STAYS;
    }
    return of_letter[fate];
}

static enum verdict retry_incoming(struct refilling *f, const struct lane *lane,
                                   const struct lane_record *record)
{
    const struct observed_message observed = {.parts = &record->message,
                                              .lane = lane};
    if (!observer_begin_message(f->m, &observed)) {
        return RECORD_LEAVES;
    }
    bool leaves = incoming_retry(
        f->m, lane, record, machine_is_wanted(&f->answers.wanted, record->id));
    observer_end_message(f->m);
    return leaves ? RECORD_LEAVES : RECORD_ENDS_RUN;
}

/* Handles the message of a record. */
static enum verdict consume(struct refilling *f, struct lane *lane,
                            const struct refill_run *run, struct bytes value)
{
    struct lane_record record;
    if (run->action == REFILL_TRIM && value.len > 0 &&
        decode(f, value, &record) && letter_flood_move(f->m, lane, &record)) {
        return RECORD_MOVES;
    }
    if (lane->kind == LANE_ORPHAN || run->action == REFILL_TRIM ||
        run->action == REFILL_PRUNE ||
        (run->action == REFILL_REQUEST && !lane->requests[0].replay)) {
        return RECORD_LEAVES;
    }
    if (!decode(f, value, &record)) {
        return RECORD_MALFORMED;
    }
    if (run->action == REFILL_REQUEST) {
        return replay(f, lane, &record);
    }
    if (held_key_is_incoming(lane->topic_key)) {
        return retry_incoming(f, lane, &record);
    }
    if ((run->action == REFILL_OVERFLOW && !overflows(f->m, lane)) ||
        (run->action == REFILL_SEARCH &&
         (!refill_is_sought(lane, &record, &lane->requests[0]) ||
          would_overtake(lane, run)))) {
        return RECORD_ENDS_RUN;
    }
    return restore_or_set_aside(f->m, lane, &record, run->action)
               ? RECORD_LEAVES
               : RECORD_MALFORMED;
}

struct run_outcome {
    uint32_t removed; /* records */
    uint32_t cleared; /* leading positions that hold no record now */
    bool ended;       /* by RECORD_ENDS_RUN */
    bool malformed;
};

static struct run_outcome remove_records(struct refilling *f, struct lane *lane,
                                         const struct refill_run *run,
                                         struct reader *r)
{
    bool selects = run->action == REFILL_SEARCH || run->action == REFILL_PRUNE;
    bool dense =
        !selects && lane_is_queue(lane) && lane->count == lane_span(lane);
    struct run_outcome out = {.cleared = selects ? 0 : run->span};
    uint32_t offset = 0; /* the lowest that the next record may have */
    for (uint32_t n = 0; n < run->count && !r->failed; n++) {
        struct lane_receipt receipt;
        struct bytes value;
        out.malformed |= !next_record(r, &receipt, &value);
        if (out.malformed || out.ended) {
            continue;
        }
        uint32_t at = receipt.position - run->from;
        struct shelf *shelf = u64map_get(&f->shelves, receipt.shelf);
        bool has_shelf = shelf != NULL && shelf->receipt.refs > 0;
        bool valid = at >= offset && at < run->span && (!dense || at == n) &&
                     (receipt.shelf != 0) == has_shelf;
        enum verdict verdict =
            valid ? consume(f, lane, run, value) : RECORD_MALFORMED;
        offset = at + 1;
        if (verdict != RECORD_LEAVES && verdict != RECORD_MOVES) {
            out.cleared = at < out.cleared ? at : out.cleared;
            out.ended = verdict == RECORD_ENDS_RUN;
            out.malformed = verdict == RECORD_MALFORMED;
            continue;
        }
        if (has_shelf) {
            shelf->receipt.refs--;
            shelf->used = true;
        }
        letter_shares_note_removal(f->m, lane, receipt.position);
        lane_remove(lane, &receipt);
        out.removed += verdict == RECORD_LEAVES;
    }
    return out;
}

/* The refill has reached the end of what the leader had seen. */
static void catch_up(struct machine *m, struct lane *lane)
{
    while (lane->pinned && lane->pin == lane->front && lane->count > 0) {
        struct bytes value = lane_pinned_value(lane, lane->front);
        struct lane_record record;
        bool decoded = lane_record_decode(&record, value);
        assert(decoded && record.shelf == 0);
        const struct lane_receipt receipt =
            lane_receipt_of(lane->front, value, &record);
        (void)restore_or_set_aside(m, lane, &record, REFILL_CATCH_UP);
        lane_remove(lane, &receipt);
    }
    if (lane->count > 0) {
        lane_pin(lane);
    }
}

static void count_trimmed(struct machine *m, const struct lane *lane,
                          uint32_t n)
{
    if (lane->kind == LANE_SESSION) {
        machine_session_dropped(m, session_by_id(m, lane->owner),
                                COUNTER_DELIVERY_DROPPED_EXPIRED, n);
    } else if (lane_is_of_group(lane)) {
        struct group *g = groups_get(m->groups, lane->owner);
        g->counts.dropped[GROUP_DROP_EXPIRED] += n;
        machine_group_dropped(m, g, COUNTER_DELIVERY_DROPPED_EXPIRED, n);
        history_note_summary(m, g, n, GROUP_DROP_EXPIRED);
    } else if (lane->kind == LANE_NAMED) {
        machine_discarded(m, buf_bytes(&lane->name),
                          COUNTER_SHARED_DEAD_LETTERS_DROPPED, n);
    }
}

/* The owner delivers what has arrived in its head. */
static void resume(struct machine *m, enum lane_kind kind, uint64_t owner)
{
    if (kind == LANE_SESSION) {
        struct session *s = session_by_id(m, owner);
        queue_hand_over(m, s);
        backlog_note_idle(m, s);
    } else if (kind == LANE_GROUP || kind == LANE_SIDE) {
        groups_settle(m->groups, groups_get(m->groups, owner));
    } else if (kind == LANE_STREAM) {
        stream_trimmed(m, groups_get(m->groups, owner));
    }
}

static bool skip_records(struct reader *r, uint32_t count)
{
    struct lane_receipt receipt;
    struct bytes value;
    for (uint32_t n = 0; n < count && next_record(r, &receipt, &value); n++) {
    }
    return !r->failed;
}

static void advance_request(struct lane *lane, const struct refill_run *run,
                            bool ended)
{
    if (ended || (run->action == REFILL_SEARCH && lane->requests[0].id == 0)) {
        lane_request_end(lane);
    } else {
        lane_request_advance(lane, run->from + run->span);
    }
}

/* False if the rest of the command is not to be applied. */
static bool apply_run(struct refilling *f, struct reader *r)
{
    struct machine *m = f->m;
    struct refill_run run;
    if (!next_run(r, &run)) {
        return false;
    }
    bool evicts = run.action == REFILL_EVICT;
    if (evicts && machine_level(m) < STREAM_EVICTION_LEVEL) {
        return false;
    }
    run.action = evicts ? REFILL_TRIM : run.action;
    struct lane *lane = lanes_get(m->lanes, run.lane);
    const struct stall_key key = {STALL_LANE, run.lane};
    if (!run_fits(lane, &run) || (run.action == REFILL_PRUNE &&
                                  !letters_are_bounded_by_login(m, lane))) {
        if (lane != NULL) {
            stall_note(m, key, false);
        }
        return skip_records(r, run.count);
    }
    bool refills = run.action == REFILL_HEAD || run.action == REFILL_CATCH_UP;
    if (refills && run.count > 0 && lane->kind == LANE_SIDE) {
        lane_side_set_after(lane, 0); /* it follows from this run */
    }
    const struct run_outcome out = remove_records(f, lane, &run, r);
    bool whole = !out.malformed;
    bool is_request =
        run.action == REFILL_REQUEST || run.action == REFILL_SEARCH;
    bool is_retry = refills && held_key_is_incoming(lane->topic_key);
    stall_note(m, key,
               out.removed > 0 ||
                   (whole && (is_request || is_retry || out.cleared > 0)));
    if (evicts && lane->kind == LANE_STREAM) {
        machine_group_dropped(m, groups_get(m->groups, lane->owner),
                              COUNTER_STREAMS_EVICTED, out.removed);
    } else if (run.action == REFILL_TRIM || run.action == REFILL_PRUNE) {
        count_trimmed(m, lane, out.removed);
    } else if (whole && is_request) {
        advance_request(lane, &run, out.ended);
    } else if (whole && run.action == REFILL_CATCH_UP && lane_is_queue(lane)) {
        catch_up(m, lane);
    }
    enum lane_kind kind = lane->kind;
    uint64_t owner = lane->owner;
    uint64_t topic_key = lane->topic_key;
    (void)lane_advance(lane, run.from, whole ? out.cleared : 0);
    if (topic_key != 0) {
        held_topics_update(session_by_id(m, owner), topic_key);
    }
    if (is_retry) {
        incoming_plan_note(session_by_id(m, owner), topic_key, out.removed);
    }
    resume(m, kind, owner);
    return whole || (isolates(m) && !r->failed);
}

/* False if the command as a whole made no progress. Each of its lanes and
 * readers is tracked by itself. */
static bool apply_lists(struct refilling *f, const struct command_refill *c)
{
    struct machine *m = f->m;
    lanes_next_epoch(m->lanes);
    uint64_t changes = rows_changes(m->rows);
    stream_copy_apply(m, c->copies); /* before retention can void them */
    struct reader r = reader_of(c->runs);
    while (reader_left(&r) > 0 && apply_run(f, &r)) {
    }
    side_lanes_sweep(m);
    return rows_changes(m->rows) != changes ||
           (!r.failed && c->runs.len + c->copies.len > 0);
}

void machine_do_refill(struct machine *m, const struct command_refill *c,
                       struct machine_result *result)
{
    struct refilling f = {.m = m, .answers = {c->wanted, c->allowed}};
    bool current = c->epoch == lanes_epoch(m->lanes) || PLANTED(stale_refill);
    result->ignored = !current || !read_shelves(&f, c->shelves);
    bool progressed = !result->ignored && apply_lists(&f, c);
    stall_note(m, (struct stall_key){STALL_COMMAND, COMMAND_REFILL},
               progressed);
    release_shelves(&f);
}

/* ---- SHELVE */

struct group_entry *backlog_group_shelvable(const struct machine *m,
                                            const struct group *g)
{
    /* What stays must be more than half a head, or REFILL would undo it. */
    struct head_size keep = backlog_group_refill_size(m, g);
    struct group_entry *e = ordered_last(&g->waiting);
    if (e == NULL || (groups_is_served(g) && !groups_gate_is_paused(g)) ||
        e->deliveries > 0 || e->seen != NULL || e->refused != NULL) {
        return NULL;
    }
    /* From the main lane it would follow the newer jobs in its key's lane. */
    const struct group_origin origin = group_entry_origin(e);
    if (side_lane_of_message(g, e->body->message, &origin) != NULL) {
        return NULL;
    }
    uint64_t bytes = g->waiting_bytes - message_size(e->body->message);
    return g->waiting.count > keep.count || bytes >= keep.bytes ? e : NULL;
}

struct shelving {
    struct machine *m;
    size_t entries;
    uint64_t disk_max; /* the command stops at this total */
};

static bool may_go_on(const struct shelving *w, const struct lane *lane)
{
    return w->entries < MACHINE_SLICE_MAX &&
           lanes_totals(w->m->lanes)->disk_bytes < w->disk_max &&
           (lane == NULL || lane_span(lane) < LANE_COUNT_MAX);
}

static void shelve_session(struct shelving *w, struct session *s)
{
    const struct entry *e = NULL;
    while (s != NULL && (e = queue_shelvable(s)) != NULL &&
           may_go_on(w, s->durable->queue.lane)) {
        const struct queue_new n = {.body = e->body,
                                    .qos = e->qos,
                                    .retain = (e->flags & ENTRY_RETAIN) != 0,
                                    .subscription_ids = e->tail,
                                    .subscription_id_count = e->id_count};
        const struct lane_record record = backlog_session_record(w->m, &n);
        lane_prepend(backlog_session_lane(w->m, s), &record);
        queue_remove_shelvable(w->m, s);
        machine_counted(w->m, COUNTER_BACKLOG_SHELVED);
        w->entries++;
    }
}

static void shelve_group(struct shelving *w, struct group *g)
{
    struct group_entry *e = NULL;
    while (g != NULL && (e = backlog_group_shelvable(w->m, g)) != NULL &&
           may_go_on(w, g->lane)) {
        const struct group_origin origin = group_entry_origin(e);
        const struct lane_record record =
            backlog_group_record(w->m, e->body, &origin);
        lane_prepend(backlog_group_lane(w->m, g), &record);
        groups_remove(w->m->groups, e);
        machine_counted(w->m, COUNTER_BACKLOG_SHELVED);
        w->entries++;
    }
}

void machine_do_shelve(struct machine *m, const struct command_shelve *c,
                       struct machine_result *result)
{
    struct shelving w = {
        .m = m, .disk_max = lanes_totals(m->lanes)->disk_bytes + SHELVE_BYTES};
    uint64_t used = quota_disk_use(m->quotas);
    lanes_next_epoch(m->lanes);
    struct reader r = reader_of(c->queues);
    while (!r.failed && reader_left(&r) > 0) {
        uint64_t session = reader_uvarint(&r);
        if (session != 0) {
            shelve_session(&w, session_by_id(m, session));
        } else {
            shelve_group(&w, groups_named(m->groups, reader_blob(&r)));
        }
    }
    letter_threshold_spare(m, saturating_sub(quota_disk_use(m->quotas), used));
}
