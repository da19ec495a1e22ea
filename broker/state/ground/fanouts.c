#include "broker/state/ground/fanouts.h"

#include "base/error.h"
#include "base/hash.h"
#include "base/mem.h"
#include "broker/state/ground/store/ordered.h"

#include <assert.h>

/* A fan-out and its body without the message, indexes included. */
#define FANOUT_BYTES 320u
/* The credit is counted in copies in memory. */
#define DEBT_MAX    ((uint64_t)FANOUT_CREDIT_MAX * FANOUT_MEMORY_COPIES)
#define DEBT_PER_MS ((uint64_t)FANOUT_CREDIT_PER_MS * FANOUT_MEMORY_COPIES)

struct fanouts {
    struct rows *rows;
    struct bodies *bodies;

    struct row row; /* key 0; added with its first change */
    bool has_row;
    uint64_t debt, debt_ms; /* the credit that was used, as of that time */
    uint64_t last_ticket;
    uint8_t first_source; /* of the current slice */
    uint64_t full[FANOUT_FULL_SESSIONS];

    struct u64map by_id;
    struct u64map last_of_publisher;
    struct u64map last_of_topic; /* by hash: a collision only adds order */
    /* Those without blockers, by ticket. */
    struct ordered runnable[FANOUT_SOURCES];
    uint64_t bytes[FANOUT_SOURCES];
    uint64_t results; /* fan-outs with FANOUT_RESULT */
};

static void encode(void *ctx, const struct row *row, struct buf *out)
{
    const struct fanouts *fs = ctx;
    if (row == &fs->row) {
        buf_add_uvarint(out, fs->debt);
        buf_add_uvarint(out, fs->debt_ms);
        buf_add_uvarint(out, fs->last_ticket);
        buf_add_u8(out, fs->first_source);
        for (size_t i = 0; i < FANOUT_FULL_SESSIONS && fs->full[i] != 0; i++) {
            buf_add_uvarint(out, fs->full[i]);
        }
        return;
    }
    const struct fanout *f = container_of(row, const struct fanout, row);
    buf_add_u8(out, (uint8_t)f->flags);
    buf_add_uvarint(out, f->ticket);
    buf_add_uvarint(out, f->publisher);
    buf_add_uvarint(out, f->promised);
    buf_add_u8(out, (uint8_t)f->origin.node);
    buf_add_u32(out, f->origin.publisher);
    buf_add_uvarint(out, f->origin.due_ms);
    buf_add_uvarint(out, f->session_next);
    buf_add_uvarint(out, f->group_next);
    for (uint32_t i = 0; i < f->group_count; i++) {
        buf_add_u64(out, f->groups[i]);
    }
}

struct fanouts *fanouts_create(struct rows *rs, struct bodies *bodies)
{
    struct fanouts *fs = mem_zalloc(1, sizeof *fs);
    fs->rows = rs;
    fs->bodies = bodies;
    rows_set_encoder(rs, ROW_FANOUT, encode, fs);
    return fs;
}

static void fanout_free(struct fanout *f)
{
    mem_free(f->groups);
    mem_free(f);
}

void fanouts_destroy(struct fanouts *fs)
{
    size_t cursor = 0;
    uint64_t id = 0;
    struct fanout *f = NULL;
    while ((f = u64map_next(&fs->by_id, &cursor, &id)) != NULL) {
        fanout_free(f);
    }
    u64map_close(&fs->by_id);
    u64map_close(&fs->last_of_publisher);
    u64map_close(&fs->last_of_topic);
    for (size_t i = 0; i < FANOUT_SOURCES; i++) {
        ordered_close(&fs->runnable[i]);
    }
    mem_free(fs);
}

static void touch(struct fanouts *fs)
{
    if (fs->has_row) {
        rows_touch(fs->rows, &fs->row);
    } else {
        rows_add(fs->rows, &fs->row, ROW_FANOUT, 0);
        fs->has_row = true;
    }
}

/* ---- the credit */

static uint64_t debt_at(const struct fanouts *fs, uint64_t now_ms)
{
    uint64_t passed_ms = now_ms > fs->debt_ms ? now_ms - fs->debt_ms : 0;
    return passed_ms > fs->debt / DEBT_PER_MS
               ? 0
               : fs->debt - passed_ms * DEBT_PER_MS;
}

bool fanouts_credit_covers(const struct fanouts *fs, uint64_t now_ms,
                           uint64_t receivers)
{
    return receivers <= (DEBT_MAX - debt_at(fs, now_ms)) / FANOUT_MEMORY_COPIES;
}

void fanouts_credit_charge(struct fanouts *fs, uint64_t now_ms,
                           uint64_t in_memory, uint64_t on_disk)
{
    touch(fs);
    uint64_t debt =
        debt_at(fs, now_ms) + in_memory + on_disk * FANOUT_MEMORY_COPIES;
    fs->debt = debt < DEBT_MAX ? debt : DEBT_MAX;
    fs->debt_ms = now_ms;
}

/* ---- full sessions */

const uint64_t *fanouts_full_sessions(const struct fanouts *fs)
{
    return fs->full;
}

void fanouts_note_full_session(struct fanouts *fs, uint64_t session)
{
    size_t at = 0;
    while (at < FANOUT_FULL_SESSIONS - 1 && fs->full[at] != session) {
        at++;
    }
    touch(fs);
    memmove(fs->full + 1, fs->full, at * sizeof *fs->full);
    fs->full[0] = session;
}

/* ---- order */

static uint64_t topic_key(struct bytes topic)
{
    return hash_stable(0, topic.p, topic.len);
}

bool fanouts_precede(const struct fanouts *fs, uint64_t publisher,
                     struct bytes topic)
{
    return fs->by_id.count > 0 &&
           (u64map_get(&fs->last_of_publisher, publisher) != NULL ||
            u64map_get(&fs->last_of_topic, topic_key(topic)) != NULL);
}

uint64_t fanouts_bytes_ahead(const struct fanouts *fs, uint64_t publisher,
                             struct bytes topic)
{
    const struct fanout *last = u64map_get(&fs->last_of_publisher, publisher);
    uint64_t bytes = last != NULL ? last->publisher_bytes : 0;
    last = u64map_get(&fs->last_of_topic, topic_key(topic));
    return last != NULL && last->topic_bytes > bytes ? last->topic_bytes
                                                     : bytes;
}

static enum fanout_source source_of(const struct fanout *f)
{
    if ((f->flags & FANOUT_ACCEPTED) == 0) {
        return FANOUT_OF_PUBLISHER;
    }
    return (f->flags & FANOUT_DELAYED) != 0 ? FANOUT_OF_DELAYED
                                            : FANOUT_OF_WILL_OR_LETTER;
}

/* The id matters only for damaged rows, whose tickets may be equal. */
static bool ticket_before(const void *element, const void *key)
{
    const struct fanout *a = element;
    const struct fanout *b = key;
    return a->ticket != b->ticket ? a->ticket < b->ticket
                                  : a->body->row.key < b->body->row.key;
}

static void review(struct fanouts *fs, struct fanout *f)
{
    struct ordered *line = &fs->runnable[source_of(f)];
    if (f->blockers == 0) {
        ordered_insert(line, ordered_seek(line, ticket_before, f), f);
    }
}

static void leave_line(struct fanouts *fs, const struct fanout *f)
{
    struct ordered *line = &fs->runnable[source_of(f)];
    struct ordered_pos at = ordered_seek(line, ticket_before, f);
    assert(ordered_at(line, at) == f);
    ordered_remove(line, at);
}

static uint64_t new_ticket(struct fanouts *fs)
{
    touch(fs);
    return ++fs->last_ticket;
}

/* Puts it at the end of its line, unless it has a blocker. */
static void line_up(struct fanouts *fs, struct fanout *f)
{
    rows_touch(fs->rows, &f->row);
    f->ticket = new_ticket(fs);
    review(fs, f);
}

/* Adds it behind all others; the caller sets its row up. */
static struct fanout *enter(struct fanouts *fs, const struct fanout *model,
                            uint64_t ticket)
{
    struct fanout *f = mem_zalloc(1, sizeof *f);
    *f = (struct fanout){.body = body_ref(model->body),
                         .publisher = model->publisher,
                         .ticket = ticket,
                         .promised = model->promised,
                         .origin = model->origin,
                         .flags = model->flags,
                         .group_count = model->group_count,
                         .group_next = model->group_next,
                         .session_next = model->session_next,
                         .publisher_bytes = fanout_bytes(model),
                         .topic_bytes = fanout_bytes(model)};
    if (f->group_count > 0) {
        f->groups = mem_dup(model->groups, f->group_count * sizeof *f->groups);
    }
    void *twin = u64map_put(&fs->by_id, f->body->row.key, f);
    assert(twin == NULL);
    struct fanout *last = u64map_put(&fs->last_of_publisher, f->publisher, f);
    if (last != NULL) {
        last->next_of_publisher = f;
        f->publisher_bytes += last->publisher_bytes;
        f->blockers++;
    }
    last = u64map_put(&fs->last_of_topic,
                      topic_key(message_topic(f->body->message)), f);
    if (last != NULL) {
        last->next_of_topic = f;
        f->topic_bytes += last->topic_bytes;
        f->blockers++;
    }
    review(fs, f);
    fs->bytes[source_of(f)] += fanout_bytes(f);
    fs->results += (f->flags & FANOUT_RESULT) != 0;
    return f;
}

const struct fanout *fanouts_add(struct fanouts *fs, const struct fanout *model)
{
    struct fanout *f = enter(fs, model, new_ticket(fs));
    rows_add(fs->rows, &f->row, ROW_FANOUT, f->body->row.key);
    return f;
}

const struct fanout *fanouts_get(const struct fanouts *fs, uint64_t id)
{
    return u64map_get(&fs->by_id, id);
}

struct fanout_slice fanouts_begin_slice(struct fanouts *fs, size_t size)
{
    if (fs->by_id.count > 0) {
        touch(fs);
        fs->first_source = (uint8_t)((fs->first_source + 1) % FANOUT_SOURCES);
    }
    return (struct fanout_slice){.size = size, .budget = size, .end = size};
}

static bool precedes_turn(const void *element, const void *key)
{
    const struct fanout *f = element;
    const struct fanout_slice *slice = key;
    return f->ticket <= slice->ticket;
}

/* NULL if the turn is over. */
static struct fanout *continue_turn(const struct fanouts *fs,
                                    const struct fanout_slice *slice)
{
    const struct ordered *line = &fs->runnable[slice->source];
    return slice->budget > slice->end
               ? ordered_at(line, ordered_seek(line, precedes_turn, slice))
               : NULL;
}

static struct fanout *begin_turn(const struct fanouts *fs,
                                 struct fanout_slice *slice)
{
    struct fanout *f = NULL;
    for (size_t i = 0; f == NULL && i < FANOUT_SOURCES; i++) {
        size_t source = (fs->first_source + i) % FANOUT_SOURCES;
        f = ordered_at(&fs->runnable[source], ordered_first());
    }
    assert(f != NULL); /* the oldest has no blocker */
    slice->source = source_of(f);
    slice->ticket = fs->last_ticket;
    size_t part = slice->size / fs->runnable[slice->source].count;
    slice->end = slice->budget > part ? slice->budget - part : 0;
    return f;
}

struct fanout *fanouts_next(struct fanouts *fs, struct fanout_slice *slice)
{
    if (fs->by_id.count == 0 || slice->budget == 0) {
        return NULL;
    }
    struct fanout *f = continue_turn(fs, slice);
    f = f != NULL ? f : begin_turn(fs, slice);
    leave_line(fs, f);
    line_up(fs, f);
    return f;
}

bool fanouts_cancel(struct fanouts *fs, uint64_t id)
{
    struct fanout *f = u64map_get(&fs->by_id, id);
    if (f->session_next == UINT64_MAX && f->group_next == f->group_count) {
        return false;
    }
    rows_touch(fs->rows, &f->row);
    f->flags &= ~(unsigned)FANOUT_LETTER;
    f->group_next = f->group_count;
    f->session_next = UINT64_MAX;
    return true;
}

static void release(struct fanouts *fs, struct fanout *next,
                    struct u64map *last, uint64_t key)
{
    if (next == NULL) {
        (void)u64map_remove(last, key);
        return;
    }
    next->blockers--;
    line_up(fs, next);
}

void fanouts_remove(struct fanouts *fs, struct fanout *f)
{
    uint64_t topic = topic_key(message_topic(f->body->message));
    struct fanout *last = u64map_get(&fs->last_of_publisher, f->publisher);
    last->publisher_bytes -= fanout_bytes(f);
    last = u64map_get(&fs->last_of_topic, topic);
    last->topic_bytes -= fanout_bytes(f);
    leave_line(fs, f);
    release(fs, f->next_of_publisher, &fs->last_of_publisher, f->publisher);
    release(fs, f->next_of_topic, &fs->last_of_topic, topic);
    (void)u64map_remove(&fs->by_id, f->row.key);
    fs->bytes[source_of(f)] -= fanout_bytes(f);
    fs->results -= (f->flags & FANOUT_RESULT) != 0;
    rows_remove(fs->rows, &f->row);
    body_unref(fs->bodies, f->body);
    fanout_free(f);
}

/* ---- sizes */

uint64_t fanouts_count(const struct fanouts *fs)
{
    return fs->by_id.count;
}

bool fanouts_have_result(const struct fanouts *fs)
{
    return fs->results > 0;
}

uint64_t fanout_bytes(const struct fanout *f)
{
    return FANOUT_BYTES + message_size(f->body->message) +
           f->group_count * sizeof *f->groups;
}

uint64_t fanouts_bytes(const struct fanouts *fs, enum fanout_source source)
{
    return fs->bytes[source];
}

/* ---- rows */

static int load_credit(struct fanouts *fs, struct reader *r)
{
    fs->debt = reader_uvarint(r);
    fs->debt_ms = reader_uvarint(r);
    fs->last_ticket = reader_uvarint(r);
    fs->first_source = reader_u8(r);
    for (size_t i = 0; i < FANOUT_FULL_SESSIONS && reader_left(r) > 0; i++) {
        fs->full[i] = reader_uvarint(r);
        r->failed |= fs->full[i] == 0;
    }
    rows_adopt(fs->rows, &fs->row, ROW_FANOUT, 0);
    fs->has_row = true;
    return reader_done(r) && fs->debt <= DEBT_MAX ? 0 : ERR_CORRUPT;
}

int fanouts_load(struct fanouts *fs, uint64_t key, struct bytes value)
{
    struct reader r = reader_of(value);
    if (key == 0) {
        return load_credit(fs, &r);
    }
    struct fanout f = {.body = bodies_resolve(fs->bodies, key)};
    f.flags = reader_u8(&r);
    f.ticket = reader_uvarint(&r);
    f.publisher = reader_uvarint(&r);
    f.promised = reader_uvarint(&r);
    f.origin.node = reader_u8(&r);
    f.origin.publisher = reader_u32(&r);
    f.origin.due_ms = reader_uvarint(&r);
    f.session_next = reader_uvarint(&r);
    uint64_t group_next = reader_uvarint(&r);
    f.group_count = (uint32_t)(reader_left(&r) / sizeof *f.groups);
    f.group_next = (uint32_t)group_next;
    f.groups = mem_zalloc(f.group_count + 1, sizeof *f.groups);
    for (uint32_t i = 0; i < f.group_count; i++) {
        f.groups[i] = reader_u64(&r);
    }
    bool valid = reader_done(&r) && f.body != NULL &&
                 f.body->message->qos > 0 && f.flags <= FANOUT_FLAGS &&
                 group_next <= f.group_count && fanouts_get(fs, key) == NULL;
    if (valid) {
        rows_adopt(fs->rows, &enter(fs, &f, f.ticket)->row, ROW_FANOUT, key);
    }
    mem_free(f.groups);
    return valid ? 0 : ERR_CORRUPT;
}

void fanouts_rows(const struct fanouts *fs, rows_visit_fn *fn, void *ctx)
{
    if (fs->has_row) {
        fn(ctx, &fs->row);
    }
    size_t cursor = 0;
    uint64_t id = 0;
    const struct fanout *f = NULL;
    while ((f = u64map_next(&fs->by_id, &cursor, &id)) != NULL) {
        fn(ctx, &f->row);
    }
}
