#include "broker/state/backlog/stream_copy.h"

#include "base/error.h"
#include "base/saturating.h"
#include "broker/mqtt/levels.h"
#include "broker/state/backlog/backlog_refill.h"
#include "broker/state/backlog/backlog_side.h"
#include "broker/state/ground/groups/stream_marks.h"
#include "broker/state/model/moves.h"
#include "broker/state/model/stream_readers.h"
#include "broker/state/model/streams_private.h"
#include "broker/state/stalls/observer.h"
#include "broker/state/stalls/stalls.h"

#define CONTENDED_DIVISOR 4U
/* Queues that take at least this many records in a millisecond may be limited
 * by the CPU, so the readers yield to them. */
#define FAST_RECORDS_PER_MS 40U
/* Stands for a record that does not decode, and does not decode either. */
#define UNUSABLE_RECORD "?"

/* One element of command_refill.copies. If it names a stream's own group, its
 * records are a list of stream_marks.h. */
struct copy {
    struct bytes reader; /* named, as for DRAIN */
    uint64_t serial;
    /* The reader's position before and after. For a reader that is seeking,
     * `to` is what the search has found, and there are no records. */
    uint64_t from, to;
    /* A blob of lane_record_encode() each. From level 4 on, an empty blob
     * stands for a message that salvage has removed. */
    struct bytes records;
};

static void put_copy(struct buf *out, const struct group *g, uint64_t to,
                     struct bytes records)
{
    struct buf name = {0};
    groups_full(&name, g);
    buf_add_blob(out, buf_bytes(&name));
    buf_add_uvarint(out, g->stream.at.serial);
    buf_add_uvarint(out, g->stream.at.next);
    buf_add_uvarint(out, to);
    buf_add_blob(out, records);
    buf_close(&name);
}

static bool next_copy(struct reader *r, struct copy *out)
{
    out->reader = reader_blob(r);
    out->serial = reader_uvarint(r);
    out->from = reader_uvarint(r);
    out->to = reader_uvarint(r);
    out->records = reader_blob(r);
    return !r->failed;
}

/* ---- planning */

/* The reader's search so far. */
static struct stream_search search_of(const struct group *g,
                                      const struct stream_info *s)
{
    const struct group_stream *r = &g->stream;
    bool goes_on = r->search_serial == r->at.serial;
    return (struct stream_search){.ts = r->at.ts,
                                  .low = goes_on ? r->search_low : s->first,
                                  .high = goes_on ? r->search_high : s->next};
}

static void plan_search(const struct group *g, const struct stream_info *s,
                        struct lane_range *range)
{
    struct stream_search search = search_of(g, s);
    if (!stream_search_next(&search, s, range)) {
        /* Retention has ended the search. Only its result is left to propose.
         */
        *range = (struct lane_range){.lane = (uint32_t)s->lane->row.key,
                                     .from = s->lane->front};
    }
}

/* False if the reader needs nothing now. */
static bool plan_reader(const struct machine *m, const struct group *g,
                        struct head_size left, struct lane_range *range)
{
    struct stream_info s;
    stream_describe(g->stream.source, &s);
    if (g->stream.at.seeking) {
        plan_search(g, &s, range);
        return true;
    }
    struct head_size room = backlog_group_room(m, g);
    if (room.count == 0 || !stream_reader_is_open(m, g) ||
        moves_group_waits(m, g)) {
        return false;
    }
    if (g->stream.filter.topics.len > 0) {
        room = left; /* few of the messages may match */
    }
    *range = (struct lane_range){
        .lane = (uint32_t)s.lane->row.key,
        .from = stream_position(&s, g->stream.at.next),
        .span =
            (uint32_t)min_u64(group_unread(g), min_u64(room.count, left.count)),
        .max_bytes = min_u64(room.bytes, left.bytes)};
    return true;
}

static void spend(struct head_size *left, const struct group *g,
                  const struct lane_range *range)
{
    const struct lane *lane = g->stream.source->stream.lane;
    uint64_t bytes = range->span * (lane->bytes / lane->count);
    left->count -= min_u64(left->count, range->span);
    left->bytes -= min_u64(left->bytes, min_u64(bytes, range->max_bytes));
}

bool stream_copy_takes_round(struct machine *m)
{
    bool starved = m->readers_are_starved;
    m->readers_are_starved = false;
    return starved;
}

/* A queue needs a round only when its head is half empty. So that readers do
 * not fill all rounds in between, each refill of a queue earns them a credit,
 * which limits them until a fast queue would be back. Returns that limit. */
static uint64_t pace(struct machine *m, uint64_t now_ms,
                     const struct lane_read *read)
{
    uint64_t refilled = 0;
    for (size_t i = 0; read != NULL && i < read->count; i++) {
        unsigned purpose = read->ranges[i].purpose;
        if (purpose == REFILL_HEAD || purpose == REFILL_CATCH_UP) {
            refilled += read->ranges[i].span;
        }
    }
    uint64_t until_ms = now_ms + refilled / FAST_RECORDS_PER_MS;
    if (now_ms >= m->copy_paced_until_ms) {
        m->copy_credit = 0;
    }
    if (until_ms > m->copy_paced_until_ms) {
        m->copy_paced_until_ms = until_ms;
    }
    m->copy_credit =
        min_u64(m->copy_credit + refilled / CONTENDED_DIVISOR, ROUND_RECORDS);
    return now_ms < m->copy_paced_until_ms ? m->copy_credit : UINT64_MAX;
}

/* The readers take turns: a round starts after the last one that was served. */
void stream_copy_plan(struct machine *m, uint64_t now_ms, bool contended,
                      struct lane_read **read)
{
    const struct ordered *readers = groups_readers(m->groups);
    unsigned divisor = contended ? CONTENDED_DIVISOR : 1;
    struct head_size left = {ROUND_RECORDS / divisor,
                             LANE_READ_BYTES / divisor};
    left.count = min_u64(left.count, pace(m, now_ms, *read));
    struct ordered_pos at = groups_reader_seek(readers, m->last_reader + 1);
    for (size_t n = 0; n < readers->count && left.count > 0 && left.bytes > 0;
         n++, at = ordered_next(readers, at)) {
        at = ordered_at(readers, at) != NULL ? at : ordered_first();
        struct group *g = ordered_at(readers, at);
        struct lane_range range;
        const struct stall_key key = {STALL_READER, g->row.key};
        if (group_unread(g) == 0 || now_ms < stall_resume_ms(m, key)) {
            continue;
        }
        backlog_side_notice_reader(m, g, now_ms);
        if (!plan_reader(m, g, left, &range)) {
            continue;
        }
        range.purpose = REFILL_COPY;
        range.owner = g->row.key;
        g->stream.planned_serial = g->stream.at.serial;
        spend(&left, g, &range);
        m->copy_credit -= min_u64(m->copy_credit, range.span);
        *read = *read != NULL ? *read : lane_read_begin(m->lanes);
        lane_read_add(*read, &range);
    }
}

/* ---- building the list */

struct copying {
    const struct group *reader;
    struct head_size room; /* one message may exceed its bytes */
    size_t used;           /* bytes of the command, without `records` */
    uint64_t round_bytes;
    struct buf records;
    struct buf json, note, value; /* scratch */
    uint32_t position;            /* after the last record or hole */
};

static void add_holes(struct copying *c, uint32_t end)
{
    for (; c->position != end; c->position++) {
        buf_add_blob(&c->records, (struct bytes){0});
    }
}

/* Its checksum was right, so every replica has the same record. */
static bool add_unusable(struct copying *c, const struct lane_item *item)
{
    add_holes(c, item->receipt.position);
    buf_add_blob(&c->records, bytes_str(UNUSABLE_RECORD));
    c->position++;
    return true;
}

static bool add_record(void *ctx, const struct lane_item *item)
{
    struct copying *c = ctx;
    struct stream_message message;
    if (!stream_message_decode(&message, &item->record)) {
        return add_unusable(c, item);
    }
    if (message.ts >
        c->reader->stream.at.ts) { /* else they precede its start */
        add_holes(c, item->receipt.position);
    }
    c->position = item->receipt.position;
    if (stream_reader_omits(c->reader, &message)) {
        c->position++;
        return true;
    }
    /* The limits count the message that the reader gets. */
    buf_clear(&c->json);
    stream_message_render(&message, &c->json);
    size_t size = message_parts_size(&message.message);
    /* A large message travels alone, so that the entry fits into the log. */
    size_t used = c->used + c->records.len;
    if (c->room.count == 0 || c->room.bytes == 0 ||
        (used > 0 && used + size > c->round_bytes)) {
        return false;
    }
    struct bytes value = item->value;
    if (item->record.shelf != 0 || c->json.len > 0) {
        const struct lane_record whole =
            stream_message_record(&message, &c->note);
        buf_clear(&c->value);
        lane_record_encode(&c->value, &whole);
        value = buf_bytes(&c->value);
    }
    buf_add_blob(&c->records, value);
    c->position++;
    c->room.count--;
    c->room.bytes -= min_u64(c->room.bytes, size);
    return true;
}

/* These two set *moved if the reader has made progress. */
static int propose_search(struct group *g, const struct lane_read *read,
                          const struct lane_range *range, struct buf *copies,
                          bool *moved)
{
    struct stream_info s;
    struct lane_range next;
    stream_describe(g->stream.source, &s);
    struct stream_search search = search_of(g, &s);
    uint64_t width = search.high - search.low;
    int rc = stream_search_narrow(&search, &s, read, range);
    bool has_ended = !stream_search_next(&search, &s, &next);
    g->stream.search_serial = g->stream.at.serial;
    g->stream.search_low = search.low;
    g->stream.search_high = search.high;
    if (has_ended) {
        put_copy(copies, g, search.low, (struct bytes){0});
    }
    *moved = has_ended || search.high - search.low < width;
    return rc;
}

static int propose_records(struct copying *c, const struct lane_read *read,
                           const struct lane_range *range, struct buf *copies,
                           bool *moved)
{
    uint32_t covered = 0;
    buf_clear(&c->records);
    c->position = range->from;
    int rc = lane_read_walk(read, range, add_record, c, &covered);
    add_holes(c, range->from + covered);
    *moved = covered > 0;
    if (*moved) {
        put_copy(copies, c->reader, c->reader->stream.at.next + covered,
                 buf_bytes(&c->records));
    }
    return rc;
}

/* NULL if the range is no reader's, or that has moved since it was planned. */
static struct group *reader_of_range(const struct machine *m,
                                     const struct lane_range *range)
{
    struct group *g = range->purpose == REFILL_COPY
                          ? groups_get(m->groups, range->owner)
                          : NULL;
    return g != NULL && g->stream.source != NULL &&
                   g->stream.planned_serial == g->stream.at.serial
               ? g
               : NULL;
}

int stream_copy_propose(struct machine *m, const struct lane_read *read,
                        size_t used, struct buf *copies)
{
    struct copying c = {.round_bytes = moves_round_bytes(m)};
    bool all_moved = true;
    bool any_moved = false;
    int rc = 0;
    for (size_t i = 0; i < read->count && rc == 0; i++) {
        const struct lane_range *range = &read->ranges[i];
        struct group *g = reader_of_range(m, range);
        bool moved = false;
        if (g == NULL) {
            continue;
        }
        c.reader = g;
        c.room = backlog_group_room(m, g);
        c.used = used + copies->len;
        rc = g->stream.at.seeking
                 ? propose_search(g, read, range, copies, &moved)
                 : propose_records(&c, read, range, copies, &moved);
        /* The next round starts with the first reader that got nothing. */
        all_moved &= moved;
        any_moved |= moved;
        m->last_reader = all_moved ? g->row.key : m->last_reader;
    }
    m->readers_are_starved = !all_moved && !any_moved && used > 0;
    buf_close(&c.records);
    buf_close(&c.json);
    buf_close(&c.note);
    buf_close(&c.value);
    return rc;
}

struct marking {
    struct stream_info stream;
    struct stream_mark last;
    struct buf list;
    uint32_t left; /* records */
};

static bool add_mark(void *ctx, const struct lane_item *item)
{
    struct marking *k = ctx;
    struct stream_message message;
    if (stream_message_decode(&message, &item->record)) {
        stream_mark_encode(
            &k->list, &k->last,
            (struct stream_mark){
                stream_number(&k->stream, item->receipt.position), message.ts});
    }
    return --k->left > 0;
}

void stream_copy_mark(const struct machine *m, const struct lane_read *read,
                      const struct lane_range *range, uint32_t count,
                      struct buf *copies)
{
    const struct lane *lane = lanes_get(m->lanes, range->lane);
    if (lane->kind != LANE_STREAM || count == 0) {
        return;
    }
    const struct group *g = groups_get(m->groups, lane->owner);
    struct marking k = {.left = count};
    uint32_t covered = 0;
    stream_describe(g, &k.stream);
    (void)lane_read_walk(read, range, add_mark, &k, &covered);
    /* The lane tells this stream from a later one of the same name. */
    put_copy(copies, g, lane->row.key, buf_bytes(&k.list));
    buf_close(&k.list);
}

/* ---- apply */

static void apply_marks(struct machine *m, struct bytes copies)
{
    struct reader r = reader_of(copies);
    struct copy copy;
    while (reader_left(&r) > 0 && next_copy(&r, &copy)) {
        struct group *g = groups_named(m->groups, copy.reader);
        if (g != NULL && g->stream.lane != NULL &&
            g->stream.lane->row.key == copy.to) {
            rows_touch(m->rows, &g->row);
            (void)stream_marks_add(&g->stream.marks, copy.records);
        }
    }
}

static bool decode(struct stream_message *out, struct bytes value)
{
    struct lane_record record;
    return lane_record_decode(&record, value) && record.shelf == 0 &&
           stream_message_decode(out, &record) &&
           topic_name_valid(out->message.topic);
}

static void end_search(struct machine *m, struct group *g, uint64_t found)
{
    struct group_position *at = &g->stream.at;
    struct stream_info s;
    stream_describe(g->stream.source, &s);
    if (machine_level(m) >= STREAM_GAPS_LEVEL && found <= s.first &&
        stream_lacks_marks(&s)) {
        stream_reader_skip(m, g, STREAM_GAP_UNKNOWN);
    }
    at->next = found > at->next ? found : at->next;
    at->seeking = false;
}

static void add_message(struct machine *m, struct group *g,
                        const struct stream_message *message)
{
    const struct observed_message observed = {.parts = &message->message,
                                              .reader = g};
    if (observer_begin_message(m, &observed)) {
        stream_reader_add(m, g, message);
        observer_end_message(m);
    } else {
        stream_reader_skip(m, g, (struct stream_gap){.count = 1});
    }
}

static void add_messages(struct machine *m, struct group *g,
                         const struct copy *copy)
{
    if (g->stream.at.serial != copy->serial ||
        copy->to > g->stream.source->stream.at.next) {
        return;
    }
    struct group_position *at = &g->stream.at;
    if (at->seeking) {
        rows_touch(m->rows, &g->row);
        end_search(m, g, copy->to);
        return;
    }
    if (at->next != copy->from || copy->to < copy->from || g->lane != NULL) {
        return;
    }
    rows_touch(m->rows, &g->row);
    at->next = copy->to;
    struct reader r = reader_of(copy->records);
    struct stream_message message;
    while (reader_left(&r) > 0) {
        struct bytes value = reader_blob(&r);
        if (decode(&message, value)) {
            add_message(m, g, &message);
        } else if (value.len == 0 && !r.failed &&
                   machine_level(m) >= STREAM_GAPS_LEVEL) {
            stream_reader_skip(m, g, (struct stream_gap){.count = 1});
        } else if (!r.failed && machine_level(m) >= REFILL_ISOLATION_LEVEL) {
            stalls_note_unusable(m, g->stream.source->stream.lane);
            stream_reader_skip(m, g, (struct stream_gap){.count = 1});
        } else {
            break;
        }
    }
    stream_reader_catch_up(m, g);
    groups_settle(m->groups, g);
}

static void apply_copy(struct machine *m, struct group *g,
                       const struct copy *copy)
{
    const struct stall_key key = {STALL_READER, g->row.key};
    uint64_t changes = rows_changes(m->rows);
    add_messages(m, g, copy); /* it may end the group */
    stall_note(m, key, rows_changes(m->rows) != changes);
}

static void release_tail(struct machine *m, struct group *g,
                         const struct copy *copy)
{
    struct lane *lane = g->stream.source->stream.lane;
    if (lane != NULL) {
        lane_unpin(lane);
    }
}

static void keep_tail(struct machine *m, struct group *g,
                      const struct copy *copy)
{
    if (stream_reader_needs_tail(m, g)) {
        lane_pin(g->stream.source->stream.lane);
    }
}

/* Visits the copies whose readers still have a stream. */
static void each_copy(struct machine *m, struct bytes copies,
                      void (*fn)(struct machine *m, struct group *g,
                                 const struct copy *copy))
{
    struct reader r = reader_of(copies);
    struct copy copy;
    while (reader_left(&r) > 0 && next_copy(&r, &copy)) {
        struct group *g = groups_named(m->groups, copy.reader);
        if (g != NULL && g->stream.source != NULL) {
            fn(m, g, &copy);
        }
    }
}

/* All readers of a stream use its tail before a new one begins. */
void stream_copy_apply(struct machine *m, struct bytes copies)
{
    if (machine_level(m) >= STREAM_GAPS_LEVEL) {
        apply_marks(m, copies);
    }
    each_copy(m, copies, apply_copy);
    each_copy(m, copies, release_tail);
    each_copy(m, copies, keep_tail);
}
