#include "broker/state/ground/store/lane_buffer.h"

#include "base/error.h"
#include "base/mem.h"
#include "broker/state/ground/store/lanes_private.h"

#include <assert.h>

/* With the headers of LMDB and of the row, a journal page fills a disk page. */
#define JOURNAL_PAGE_BYTES 4064u
/* An entry is the lane's number, the position and the record's value. An empty
 * value marks a flush. */
#define ENTRY_HEADER_BYTES 10u
/* A larger record fills most of a page by itself. */
#define VALUE_MAX 2000u
/* With the entries of flushed buffers, the journal is at most this many times
 * the limit. */
#define JOURNAL_FACTOR 3u
/* In each generation, one lane for this many bytes of the limit is written
 * without a buffer. */
#define LIMIT_PER_DIRECT_LANE (192u << 10)
/* No buffer is flushed by choice once a generation has this many bytes. */
#define GENERATION_BYTES (24u << 20)
/* Buffers or pages that one step handles. */
#define STEP_SLICE 256u
/* No buffer is flushed by choice once so many records were since the last step.
 * A broadcast fills all buffers at the same moment. */
#define STEP_RECORDS 16384u

struct journal_page {
    struct row row;
    struct list link;
    uint64_t generation; /* of its last change */
    size_t length;
    uint8_t entries[JOURNAL_PAGE_BYTES];
};

void lane_buffers_init(struct lane_buffers *b)
{
    *b = (struct lane_buffers){.first_key = LANE_JOURNAL_KEY,
                               .next_key = LANE_JOURNAL_KEY};
    list_init(&b->oldest);
    list_init(&b->pages);
}

static struct journal_page *page_at(const struct lane_buffers *b,
                                    struct list *link)
{
    assert(link != NULL);
    return link == &b->pages ? NULL
                             : container_of(link, struct journal_page, link);
}

static void page_free(struct journal_page *page)
{
    list_remove(&page->link);
    mem_free(page);
}

void lane_buffers_close(struct lane_buffers *b)
{
    LIST_FOREACH_SAFE (it, &b->pages) {
        page_free(page_at(b, it));
    }
}

/* ---- the journal */

/* The last page, or a new one, ready to take an entry with such a value. */
static struct journal_page *open_page(struct lanes *ls, size_t value_length)
{
    struct lane_buffers *b = &ls->buffers;
    struct journal_page *page = page_at(b, b->pages.prev);
    if (page == NULL ||
        page->length + ENTRY_HEADER_BYTES + value_length > JOURNAL_PAGE_BYTES) {
        page = mem_alloc(sizeof *page);
        page->length = 0;
        list_push_back(&b->pages, &page->link);
        rows_add(ls->rows, &page->row, ROW_LANE, b->next_key++);
        rows_resize(ls->rows, &page->row, JOURNAL_PAGE_BYTES);
    }
    rows_touch(ls->rows, &page->row);
    page->generation = rows_generation(ls->rows);
    return page;
}

/* Returns the key of the page that has the entry. */
static uint64_t journal_append(const struct lane *lane, struct bytes value)
{
    struct journal_page *page = open_page(lane->lanes, value.len);
    uint8_t *at = page->entries + page->length;
    at = bytes_put_u32(at, (uint32_t)lane->row.key);
    at = bytes_put_u32(at, lane->buffer.end - 1);
    at = bytes_put_u16(at, (uint16_t)value.len);
    at = bytes_put(at, value);
    page->length = (size_t)(at - page->entries);
    return page->row.key;
}

void lane_journal_encode(const struct row *row, struct buf *out)
{
    const struct journal_page *page =
        container_of(row, const struct journal_page, row);
    buf_add(out, page->entries, page->length);
}

static struct lane *oldest_lane(const struct lane_buffers *b)
{
    return list_empty(&b->oldest)
               ? NULL
               : container_of(b->oldest.next, struct lane, buffer.link);
}

/* The journal's pages before this key describe no buffered record. */
static uint64_t first_needed_key(const struct lane_buffers *b)
{
    const struct lane *lane = oldest_lane(b);
    return lane != NULL ? lane->buffer.journal_key : b->next_key;
}

static bool journal_trim(struct lanes *ls)
{
    struct lane_buffers *b = &ls->buffers;
    uint64_t needed = first_needed_key(b);
    for (size_t n = 0; n < STEP_SLICE && b->first_key < needed; n++) {
        struct journal_page *page = page_at(b, b->pages.next);
        if (page != NULL && page->row.key == b->first_key) {
            rows_remove(ls->rows, &page->row);
            page_free(page);
        } else {
            rows_delete(ls->rows, ROW_LANE, b->first_key);
        }
        b->first_key++;
    }
    return b->first_key < needed;
}

/* Frees the pages that a checkpoint has written, except the last. */
static void journal_evict(struct lanes *ls)
{
    struct lane_buffers *b = &ls->buffers;
    LIST_FOREACH_SAFE (it, &b->pages) {
        struct journal_page *page = page_at(b, it);
        if (it == b->pages.prev || page->generation > rows_written(ls->rows)) {
            return;
        }
        page_free(page);
    }
}

/* ---- buffers: each value follows its length, which has 16 bits */

static void buffer_push(struct lane *lane, struct bytes value,
                        uint64_t journal_key)
{
    struct lane_buffers *b = &lane->lanes->buffers;
    struct lane_buffer *buffer = &lane->buffer;
    if (buffer->count++ == 0) {
        buffer->journal_key = journal_key;
        list_push_back(&b->oldest, &buffer->link);
    }
    size_t added = sizeof(uint16_t) + value.len;
    buffer->values = mem_realloc(buffer->values, buffer->length + added);
    uint8_t *at = buffer->values + buffer->length;
    (void)bytes_put(bytes_put_u16(at, (uint16_t)value.len), value);
    buffer->length += added;
    b->bytes += added;
}

static void buffer_clear(struct lane *lane)
{
    struct lane_buffer *buffer = &lane->buffer;
    if (buffer->count > 0) {
        list_remove(&buffer->link);
    }
    lane->lanes->buffers.bytes -= buffer->length;
    mem_free(buffer->values);
    buffer->values = NULL;
    buffer->length = 0;
    buffer->count = 0;
}

uint64_t lanes_dirty_count(const struct lanes *ls)
{
    const struct lane_buffers *b = &ls->buffers;
    return b->generation == rows_generation(ls->rows) ? b->dirty_lanes : 0;
}

static bool generation_has_room(const struct lanes *ls)
{
    return rows_dirty_bytes(ls->rows) < GENERATION_BYTES;
}

static bool writes_directly(const struct lane *lane, struct bytes value)
{
    const struct lanes *ls = lane->lanes;
    if (lane->buffer.dirty_generation == rows_generation(ls->rows) ||
        lane->pinned || !lane_is_queue(lane) || value.len > VALUE_MAX) {
        return true;
    }
    uint64_t direct_max = ls->buffers.limit / LIMIT_PER_DIRECT_LANE;
    return (lanes_dirty_count(ls) < direct_max ||
            lane->buffer.length >= LANE_PAGE_BYTES) &&
           generation_has_room(ls) && ls->buffers.flushed < STEP_RECORDS;
}

bool lane_buffer_add(struct lane *lane, struct bytes value)
{
    assert(value.len > 0);
    if (writes_directly(lane, value)) {
        return false;
    }
    assert(lane->buffer.count == 0 || lane->buffer.end + 1 == lane->back);
    lane->buffer.end = lane->back;
    buffer_push(lane, value, journal_append(lane, value));
    return true;
}

void lane_buffer_flush(struct lane *lane)
{
    struct lanes *ls = lane->lanes;
    struct lane_buffer *buffer = &lane->buffer;
    uint64_t generation = rows_generation(ls->rows);
    if (buffer->dirty_generation == generation) {
        assert(buffer->count == 0);
        return;
    }
    buffer->dirty_generation = generation;
    ls->buffers.dirty_lanes = lanes_dirty_count(ls) + 1;
    ls->buffers.generation = generation;
    rows_charge(ls->rows, LANE_PAGE_BYTES);
    if (buffer->count == 0) {
        return;
    }
    struct reader r = reader_of(bytes_of(buffer->values, buffer->length));
    for (uint32_t at = buffer->end - buffer->count; at != buffer->end; at++) {
        (void)row_cache_add(&ls->cache, ROW_RECORD, lane_key(lane, at),
                            reader_bytes(&r, reader_u16(&r)));
    }
    assert(reader_done(&r));
    (void)journal_append(lane, (struct bytes){0});
    buffer->flushed_generation = generation;
    ls->buffers.flushed += buffer->count;
    buffer_clear(lane);
}

/* ---- upkeep */

void lanes_set_buffer_limit(struct lanes *ls, uint64_t bytes)
{
    ls->buffers.limit = bytes;
}

uint64_t lanes_buffer_excess(const struct lanes *ls)
{
    const struct lane_buffers *b = &ls->buffers;
    return b->bytes > b->limit ? b->bytes - b->limit : 0;
}

static bool must_flush(const struct lanes *ls)
{
    const struct lane_buffers *b = &ls->buffers;
    uint64_t pages = b->next_key - first_needed_key(b);
    return (b->bytes > b->limit ||
            pages > 1 + b->limit / LANE_PAGE_BYTES * JOURNAL_FACTOR) &&
           generation_has_room(ls);
}

bool lane_buffers_step(struct lanes *ls)
{
    struct lane_buffers *b = &ls->buffers;
    if (b->first_key == b->next_key) {
        return false;
    }
    for (size_t n = 0;
         n < STEP_SLICE && b->flushed < STEP_RECORDS && must_flush(ls); n++) {
        lane_buffer_flush(oldest_lane(b));
    }
    b->flushed = 0;
    bool more = journal_trim(ls);
    journal_evict(ls);
    return more || must_flush(ls);
}

/* ---- loading */

static bool replay_entry(struct lanes *ls, uint64_t key, struct reader *r)
{
    struct lane *lane = lanes_get(ls, reader_u32(r));
    uint32_t position = reader_u32(r);
    struct bytes value = reader_bytes(r, reader_u16(r));
    if (r->failed || lane == NULL) {
        return !r->failed; /* the lane has ended since */
    }
    if (value.len == 0) {
        buffer_clear(lane);
        return true;
    }
    if (lane->buffer.count > 0 && position != lane->buffer.end) {
        return false;
    }
    lane->buffer.end = position + 1;
    buffer_push(lane, value, key);
    return true;
}

int lane_journal_load(struct lanes *ls, uint64_t key, struct bytes value)
{
    struct lane_buffers *b = &ls->buffers;
    if (b->first_key == b->next_key) {
        b->first_key = key;
        b->next_key = key;
    }
    if (key != b->next_key || key > INT64_MAX) {
        return ERR_CORRUPT;
    }
    b->next_key++;
    struct reader r = reader_of(value);
    while (reader_left(&r) > 0) {
        if (!replay_entry(ls, key, &r)) {
            return ERR_CORRUPT;
        }
    }
    return 0;
}

bool lane_buffer_is_consistent(const struct lane *lane)
{
    const struct lane_buffer *buffer = &lane->buffer;
    return buffer->count == 0 ||
           (buffer->end == lane->back && buffer->count <= lane->count &&
            lane->kind != LANE_NAMED && !lane->pinned);
}
