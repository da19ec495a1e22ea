/* REFILL and SHELVE: messages move between lanes and heads. */
#include "broker/state/commands/backlog_refill.h"

#include "base/counter.h"
#include "base/mem.h"
#include "base/planted.h"
#include "broker/state/commands/handlers.h"
#include "broker/state/routing/letters_private.h"

#include <assert.h>

/* One SHELVE stops after writing this many bytes. */
#define SHELVE_BYTES (4u << 20)

/* ---- encoding */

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

void refill_put_record(struct buf *out, const struct lane_receipt *receipt,
                       struct bytes value)
{
    buf_add_u32(out, receipt->position);
    buf_add_uvarint(out, receipt->size);
    buf_add_uvarint(out, receipt->length);
    buf_add_u32(out, receipt->crc);
    buf_add_u8(out, receipt->timed);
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
    out->length = (uint32_t)reader_uvarint(r);
    out->crc = reader_u32(r);
    out->timed = reader_u8(r) != 0;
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
    buf_add_uvarint(out, receipt->length);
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
    struct bytes wanted;   /* see machine_is_wanted() */
};

static bool read_shelves(struct refilling *f, struct bytes list)
{
    struct reader r = reader_of(list);
    while (!r.failed && reader_left(&r) > 0) {
        struct shelf *s = mem_zalloc(1, sizeof *s);
        s->receipt.id = reader_uvarint(&r);
        s->receipt.refs = (uint32_t)reader_uvarint(&r);
        s->receipt.length = (uint32_t)reader_uvarint(&r);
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

/* Adds the record to the head of the lane's owner, without delivering it yet.
 * False if it is malformed. */
static bool restore(struct machine *m, const struct lane *lane,
                    const struct lane_record *record)
{
    struct queue_new n;
    struct group_origin origin;
    bool session = lane->kind == LANE_SESSION;
    if (record->id > m->last_id ||
        !(session ? backlog_session_note(m, record->note, &n)
                  : backlog_group_note(record->note, &origin))) {
        return false;
    }
    struct body *body = body_of(m, record);
    bool valid = body->message->qos > 0;
    if (valid && session) {
        n.body = body;
        queue_add(m, session_by_id(m, lane->owner), &n);
    } else if (valid) {
        groups_add(m->groups, groups_get(m->groups, lane->owner),
                   machine_new_id(m), body, &origin);
    }
    body_unref(m->bodies, body);
    machine_counted(m, COUNTER_BACKLOG_REFILLED);
    return valid;
}

/* Is the run one that the leader can have planned for this lane? The lane may
 * have become an orphan since. */
static bool run_fits(const struct lane *lane, const struct refill_run *run)
{
    if (lane == NULL || run->count > run->span || run->count > lane->count ||
        run->span - run->count > lane_span(lane) - lane->count) {
        return false;
    }
    uint64_t end = (uint64_t)(run->from - lane->front) + run->span;
    if (run->action == REFILL_REQUEST) {
        return lane->request_count > 0 &&
               (run->span == 0 || end <= lane_span(lane));
    }
    return run->from == lane->front && end <= lane_span(lane) &&
           (lane->kind != LANE_NAMED || run->action == REFILL_TRIM);
}

/* Handles the message of a record that is about to be removed. */
static bool consume(struct refilling *f, struct lane *lane,
                    const struct refill_run *run, struct bytes value)
{
    struct lane_record record;
    if (lane->kind == LANE_ORPHAN || run->action == REFILL_TRIM ||
        (run->action == REFILL_REQUEST && !lane->requests[0].replay)) {
        return true;
    }
    if (!decode(f, value, &record)) {
        return false;
    }
    return run->action == REFILL_REQUEST
               ? letters_replay(f->m, lane, &record, &f->wanted)
               : restore(f->m, lane, &record);
}

/* Returns how many records it removed: all, unless the run is malformed. */
static uint32_t remove_records(struct refilling *f, struct lane *lane,
                               const struct refill_run *run, struct reader *r)
{
    uint32_t offset = 0; /* the lowest that the next record may have */
    for (uint32_t n = 0; n < run->count; n++) {
        struct lane_receipt receipt;
        struct bytes value;
        if (!next_record(r, &receipt, &value)) {
            return n;
        }
        uint32_t at = receipt.position - run->from;
        struct shelf *shelf = u64map_get(&f->shelves, receipt.shelf);
        bool has_shelf = shelf != NULL && shelf->receipt.refs > 0;
        if (at < offset || at >= run->span ||
            (lane_is_queue(lane) && at != n) ||
            (receipt.shelf != 0) != has_shelf ||
            !consume(f, lane, run, value)) {
            return n;
        }
        if (has_shelf) {
            shelf->receipt.refs--;
            shelf->used = true;
        }
        lane_remove(lane, &receipt);
        offset = at + 1;
    }
    return run->count;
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
        (void)restore(m, lane, &record);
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
    } else if (lane->kind == LANE_GROUP) {
        struct group *g = groups_get(m->groups, lane->owner);
        g->counts.dropped[GROUP_DROP_EXPIRED] += n;
        machine_group_dropped(m, g, COUNTER_DELIVERY_DROPPED_EXPIRED, n);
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
    } else if (kind == LANE_GROUP) {
        groups_settle(m->groups, groups_get(m->groups, owner));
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

/* False if the rest of the command cannot be read. */
static bool apply_run(struct refilling *f, struct reader *r)
{
    struct machine *m = f->m;
    struct refill_run run;
    if (!next_run(r, &run)) {
        return false;
    }
    struct lane *lane = lanes_get(m->lanes, run.lane);
    if (!run_fits(lane, &run)) {
        return skip_records(r, run.count);
    }
    uint32_t removed = remove_records(f, lane, &run, r);
    bool whole = removed == run.count;
    if (run.action == REFILL_TRIM) {
        count_trimmed(m, lane, removed);
    } else if (whole && run.action == REFILL_REQUEST) {
        lane_request_advance(lane, run.from + run.span);
    } else if (whole && run.action == REFILL_CATCH_UP && lane_is_queue(lane)) {
        catch_up(m, lane);
    }
    enum lane_kind kind = lane->kind;
    uint64_t owner = lane->owner;
    (void)lane_advance(lane, run.from, whole ? run.span : 0);
    resume(m, kind, owner);
    return whole;
}

void machine_do_refill(struct machine *m, const struct command_refill *c,
                       struct machine_result *result)
{
    struct refilling f = {.m = m, .wanted = c->wanted};
    bool current = c->epoch == lanes_epoch(m->lanes) || PLANTED(stale_refill);
    result->ignored = !current || !read_shelves(&f, c->shelves);
    if (!result->ignored) {
        lanes_next_epoch(m->lanes);
        struct reader r = reader_of(c->runs);
        while (reader_left(&r) > 0 && apply_run(&f, &r)) {
        }
    }
    release_shelves(&f);
}

/* ---- SHELVE */

struct group_entry *backlog_group_shelvable(const struct machine *m,
                                            const struct group *g)
{
    /* What stays must be more than half a head, or REFILL would undo it. */
    struct head_size keep = backlog_group_refill_size(m, g);
    struct group_entry *e = ordered_last(&g->waiting);
    if (e == NULL || groups_is_served(g) || e->deliveries > 0 ||
        e->seen != NULL || e->refused != NULL) {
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
        const struct group_origin origin = {e->node, e->publisher};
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
}
