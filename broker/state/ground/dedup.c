#include "broker/state/ground/dedup.h"

#include "base/error.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "broker/state/ground/store/position_index.h"

#include <assert.h>

/* A position in the index is a page's number, which wraps, and a slot. */
#define SLOT_BITS 7U
#define PAGES_MAX (UINT32_C(1) << (32 - SLOT_BITS))
#define RING_MIN  16U
/* A page takes keys for this part of the window. */
#define SPANS_PER_WINDOW 64U
/* Pages expire at multiples of this, so that they share a command. */
#define EXPIRY_STEP_MS 100U
#define TIME_MAX_MS    ((UINT64_C(1) << 62) - 1)
/* With first_ms in a row, from machine level 4 on: the users follow. */
#define HAS_USERS (UINT64_C(1) << 63)
/* Likewise, from level 10 on. A spare page has no users. */
#define IS_SPARE (UINT64_C(1) << 62)

_Static_assert(DEDUP_PAGE_KEYS <= 1U << SLOT_BITS, "a slot fits its bits");

struct page {
    struct row row;
    uint64_t first_ms, last_ms; /* when its first and last key were added */
    uint32_t count;
    uint32_t user_count;
    bool is_spare;
    struct page_user {
        struct holder *holder; /* a reference */
        uint32_t keys;
    } *users;
    struct pair digests[DEDUP_PAGE_KEYS];
};

struct dedup {
    struct rows *rows;
    uint64_t window_ms;
    bool has_default_window;
    uint64_t room;               /* see dedup_set_room() */
    uint64_t count, spare_count; /* keys */
    /* Not replicated: the pages' numbers, and the index. */
    struct page **ring; /* by number; its capacity is a power of two */
    uint32_t capacity;
    uint32_t first, pages;
    uint32_t spare_pages; /* the first ones */
    struct position_index index;
};

static struct page *page_at(const struct dedup *d, uint32_t number)
{
    return d->ring[number & (d->capacity - 1)];
}

/* Keyed, because a client can search for digests that share some bits. It
 * leaves out the tag, which only the digest of a key can have. */
static uint64_t hash_of(struct pair digest)
{
    digest.low >>= digest.high != 0 ? 32 : 0;
    return hash_bytes(&digest, sizeof digest);
}

static void encode(void *ctx, const struct row *row, struct buf *out)
{
    const struct page *page = container_of(row, const struct page, row);
    buf_add_uvarint(out, page->first_ms |
                             (page->user_count > 0 ? HAS_USERS : 0) |
                             (page->is_spare ? IS_SPARE : 0));
    buf_add_uvarint(out, page->last_ms);
    if (page->user_count > 0) {
        buf_add_u8(out, (uint8_t)page->user_count);
    }
    for (uint32_t i = 0; i < page->user_count; i++) {
        holder_id_encode(out, holder_id_of(page->users[i].holder));
        buf_add_u8(out, (uint8_t)page->users[i].keys);
    }
    for (uint32_t i = 0; i < page->count; i++) {
        buf_add_u64(out, page->digests[i].high);
        buf_add_u64(out, page->digests[i].low);
    }
}

struct dedup *dedup_create(struct rows *rs)
{
    struct dedup *d = mem_zalloc(1, sizeof *d);
    d->rows = rs;
    dedup_set_window(d, 0);
    rows_set_encoder(rs, ROW_DEDUP, encode, NULL);
    return d;
}

void dedup_destroy(struct dedup *d)
{
    for (uint32_t i = 0; i < d->pages; i++) {
        mem_free(page_at(d, d->first + i)->users);
        mem_free(page_at(d, d->first + i));
    }
    mem_free(d->ring);
    position_index_close(&d->index);
    mem_free(d);
}

void dedup_set_window(struct dedup *d, uint64_t window_s)
{
    d->has_default_window = window_s == 0;
    window_s = window_s != 0 ? window_s : DEDUP_WINDOW_DEFAULT_S;
    window_s = window_s < DEDUP_WINDOW_MAX_S ? window_s : DEDUP_WINDOW_MAX_S;
    d->window_ms = window_s * 1000;
}

void dedup_set_room(struct dedup *d, uint64_t keys_max)
{
    d->room = keys_max;
}

uint64_t dedup_count(const struct dedup *d)
{
    return d->count - d->spare_count;
}

static bool keeps_spares(const struct dedup *d)
{
    return d->has_default_window && d->room != 0;
}

/* How long a key lasts if there is room. */
static uint64_t life_ms(const struct dedup *d)
{
    return keeps_spares(d) ? DEDUP_SPARE_WINDOW_S * UINT64_C(1000)
                           : d->window_ms;
}

struct search {
    const struct dedup *dedup;
    struct pair digest;
    uint64_t now_ms;
    dedup_tag_fn *counts; /* NULL: only the digest itself matches */
    const void *ctx;
};

static bool is_at(const void *ctx, uint32_t position)
{
    const struct search *search = ctx;
    const struct page *page = page_at(search->dedup, position >> SLOT_BITS);
    struct pair found = page->digests[position & ((1U << SLOT_BITS) - 1)];
    uint64_t tag = found.low ^ search->digest.low;
    if (found.high != search->digest.high || tag > UINT32_MAX ||
        search->now_ms > page->last_ms + life_ms(search->dedup)) {
        return false;
    }
    return search->counts != NULL ? search->counts(search->ctx, (uint32_t)tag)
                                  : tag == 0;
}

bool dedup_has_tagged(const struct dedup *d, struct pair digest,
                      uint64_t now_ms, dedup_tag_fn *counts, const void *ctx)
{
    const struct search search = {d, digest, now_ms, counts, ctx};
    return position_index_contains(&d->index, hash_of(digest), is_at, &search);
}

bool dedup_is_current(const struct dedup *d, struct pair digest,
                      uint64_t now_ms)
{
    return dedup_has_tagged(d, digest, now_ms, NULL, NULL);
}

bool dedup_contains(const struct dedup *d, struct pair digest)
{
    return dedup_is_current(d, digest, 0);
}

void dedup_prefetch(const struct dedup *d, const struct pair *digests,
                    size_t count)
{
    assert(count <= DEDUP_PREFETCH_MAX);
    uint64_t hashes[DEDUP_PREFETCH_MAX];
    for (size_t i = 0; i < count; i++) {
        hashes[i] = hash_of(digests[i]);
    }
    position_index_prefetch(&d->index, hashes, count);
}

/* ---- pages */

static void grow_ring(struct dedup *d)
{
    uint32_t capacity = d->capacity == 0 ? RING_MIN : d->capacity * 2;
    assert(capacity <= PAGES_MAX);
    struct page **ring = mem_zalloc(capacity, sizeof(struct page *));
    for (uint32_t i = 0; i < d->pages; i++) {
        ring[(d->first + i) & (capacity - 1)] = page_at(d, d->first + i);
    }
    mem_free(d->ring);
    d->ring = ring;
    d->capacity = capacity;
}

/* The caller sets up its row. */
static struct page *append_page(struct dedup *d, uint64_t first_ms)
{
    if (d->pages == d->capacity) {
        grow_ring(d);
    }
    struct page *page = mem_zalloc(1, sizeof *page);
    page->first_ms = first_ms;
    page->last_ms = first_ms;
    d->ring[(d->first + d->pages++) & (d->capacity - 1)] = page;
    return page;
}

static void append_digest(struct dedup *d, struct pair digest)
{
    uint32_t number = d->first + d->pages - 1;
    struct page *page = page_at(d, number);
    position_index_add(&d->index, hash_of(digest),
                       number << SLOT_BITS | page->count);
    page->digests[page->count++] = digest;
    d->count++;
    holdings_add(rows_holdings(d->rows), NULL, USE_KEYS, 1);
}

/* Moves keys from the unknown user to this one. */
static void attribute(struct dedup *d, struct holder *h, int64_t keys)
{
    holdings_add(rows_holdings(d->rows), NULL, USE_KEYS, -keys);
    holdings_add(rows_holdings(d->rows), h, USE_KEYS, keys);
}

static void add_user(struct dedup *d, struct page *page, struct holder_id user,
                     uint8_t keys)
{
    struct holder *h = holdings_acquire(rows_holdings(d->rows), user);
    uint32_t at = 0;
    while (at < page->user_count && page->users[at].holder != h) {
        at++;
    }
    if (at == page->user_count) {
        page->users =
            mem_realloc(page->users, ++page->user_count * sizeof *page->users);
        page->users[at] = (struct page_user){holder_ref(h), 0};
    }
    page->users[at].keys += keys;
    attribute(d, h, keys);
    holdings_release(rows_holdings(d->rows), h);
}

/* ---- expiry */

static uint64_t expiry_of(const struct dedup *d, uint32_t at, uint64_t after_ms)
{
    uint64_t end_ms = page_at(d, d->first + at)->last_ms + after_ms;
    return (end_ms / EXPIRY_STEP_MS + 1) * EXPIRY_STEP_MS;
}

/* When the oldest spare page goes; UINT64_MAX: there is none. */
static uint64_t spare_expiry(const struct dedup *d)
{
    if (d->spare_pages == 0) {
        return UINT64_MAX;
    }
    return expiry_of(d, 0, d->count > d->room ? 0 : life_ms(d));
}

/* The same for the window of the oldest other page. */
static uint64_t window_expiry(const struct dedup *d)
{
    return d->pages > d->spare_pages
               ? expiry_of(d, d->spare_pages, d->window_ms)
               : UINT64_MAX;
}

uint64_t dedup_next_expiry(const struct dedup *d)
{
    return min_u64(spare_expiry(d), window_expiry(d));
}

/* Turns the oldest page that is not spare into a spare one. */
static void release_page(struct dedup *d)
{
    struct page *page = page_at(d, d->first + d->spare_pages++);
    for (uint32_t i = 0; i < page->user_count; i++) {
        attribute(d, page->users[i].holder, -(int64_t)page->users[i].keys);
        holdings_release(rows_holdings(d->rows), page->users[i].holder);
    }
    holdings_add(rows_holdings(d->rows), NULL, USE_KEYS, -(int64_t)page->count);
    mem_free(page->users);
    page->users = NULL;
    page->user_count = 0;
    page->is_spare = true;
    d->spare_count += page->count;
}

static void remove_first_page(struct dedup *d)
{
    struct page *page = page_at(d, d->first);
    rows_remove(d->rows, &page->row);
    if (!page->is_spare) {
        release_page(d);
    }
    d->count -= page->count;
    d->spare_count -= page->count;
    d->first++;
    d->pages--;
    d->spare_pages--;
    position_index_expire(&d->index, d->first << SLOT_BITS, page->count);
    mem_free(page);
}

void dedup_expire(struct dedup *d, uint64_t now_ms)
{
    for (unsigned n = 0; n < DEDUP_EXPIRE_PAGES && d->pages > 0 &&
                         dedup_next_expiry(d) <= now_ms;
         n++) {
        if (spare_expiry(d) <= now_ms || !keeps_spares(d)) {
            remove_first_page(d);
        } else {
            rows_touch(d->rows, &page_at(d, d->first + d->spare_pages)->row);
            release_page(d);
        }
    }
}

/* ---- new keys */

void dedup_add(struct dedup *d, struct pair digest, uint64_t id,
               uint64_t now_ms, struct holder_id user)
{
    if (d->spare_pages > 0 && d->count >= d->room) {
        remove_first_page(d);
    }
    struct page *page =
        d->pages > d->spare_pages ? page_at(d, d->first + d->pages - 1) : NULL;
    if (page == NULL || page->count == DEDUP_PAGE_KEYS ||
        now_ms > page->first_ms + d->window_ms / SPANS_PER_WINDOW) {
        assert(page == NULL || id > page->row.key);
        page = append_page(d, now_ms);
        rows_add(d->rows, &page->row, ROW_DEDUP, id);
        rows_resize(d->rows, &page->row, sizeof page->digests);
    } else {
        rows_touch(d->rows, &page->row);
    }
    page->last_ms = now_ms > page->last_ms ? now_ms : page->last_ms;
    append_digest(d, digest);
    if (user.kind != HOLDER_UNKNOWN &&
        holdings_is_stored(rows_holdings(d->rows))) {
        add_user(d, page, user, 1);
    }
}

/* ---- rows */

int dedup_load(struct dedup *d, uint64_t key, struct bytes value)
{
    struct reader r = reader_of(value);
    uint64_t first_ms = reader_uvarint(&r);
    uint64_t last_ms = reader_uvarint(&r);
    unsigned users = (first_ms & HAS_USERS) != 0 ? reader_u8(&r) : 0;
    bool is_spare = (first_ms & IS_SPARE) != 0;
    first_ms &= ~(HAS_USERS | IS_SPARE);
    if (r.failed || (is_spare && d->pages > d->spare_pages) ||
        first_ms > last_ms || last_ms > TIME_MAX_MS || d->pages == PAGES_MAX) {
        return ERR_CORRUPT;
    }
    struct page *page = append_page(d, first_ms);
    page->last_ms = last_ms;
    rows_adopt(d->rows, &page->row, ROW_DEDUP, key);
    for (unsigned i = 0; i < users; i++) {
        const struct holder_id user = holder_id_decode(&r);
        add_user(d, page, user, reader_u8(&r));
    }
    size_t count = reader_left(&r) / sizeof(struct pair);
    if (r.failed || count == 0 || count > DEDUP_PAGE_KEYS) {
        return ERR_CORRUPT;
    }
    for (size_t i = 0; i < count; i++) {
        struct pair digest;
        digest.high = reader_u64(&r);
        digest.low = reader_u64(&r);
        if (dedup_contains(d, digest)) {
            return ERR_CORRUPT;
        }
        append_digest(d, digest);
    }
    if (is_spare) {
        release_page(d);
    }
    return reader_done(&r) ? 0 : ERR_CORRUPT;
}

void dedup_rows(const struct dedup *d, rows_visit_fn *fn, void *ctx)
{
    for (uint32_t i = 0; i < d->pages; i++) {
        fn(ctx, &page_at(d, d->first + i)->row);
    }
}
