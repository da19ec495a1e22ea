#include "broker/state/ground/ended.h"

#include "base/error.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "broker/state/ground/digest.h"
#include "broker/state/ground/ended_owners.h"

#include <assert.h>

/* So that a resize of the index moves only a small part of it. */
#define SHARDS 256U
/* Pages that one ended_put() removes. */
#define TRIM_MAX 4U
/* Pages by which one ended_put() moves ended.recent. */
#define RECENT_STEPS_MAX 64U
/* A page has at most this part of a small limit. */
#define PAGES_MIN 16U
/* Of a stored time or key: no sum with it overflows. */
#define NUMBER_MAX (UINT64_C(1) << 62)

/* The first byte of a stored entry. */
enum { STATE_MASK = 3, HAS_KEY = 4, HAS_SCHEDULE = 8 };

struct entry {
    uint64_t name;
    uint64_t outcome; /* settled_by << 2 | state */
    uint64_t schedule;
};

/* An owner with at least one page. */
struct holder {
    struct hashmap_node node;
    struct list pages; /* oldest first */
    uint64_t weight;
    struct pair rank; /* in ended.ranking; zero: not there */
    struct delayed_owner owner;
    uint8_t name[];
};

struct page {
    struct row row;
    struct list link, holder_link;
    struct holder *holder;
    uint64_t first_ms;
    uint32_t count;
    uint32_t visible;      /* entries that no later page hides */
    uint8_t reused;        /* entries that hid an earlier one; not replicated */
    bool is_recent;        /* see ended.recent */
    struct entry *entries; /* the capacity is a power of two */
};

struct ended {
    struct rows *rows;
    uint64_t limit, weight, names;
    /* Oldest first. The newest is never removed, so no key is used twice. */
    struct list pages;
    /* The first of the newest pages whose growth is half of the limit, or of
     * all pages if theirs is less; the list's head if there are none. */
    struct list *recent;
    uint64_t recent_growth;
    struct u64map by_key;
    struct hashmap holders;
    /* Each holder's weight, and the complement of its oldest page's key. */
    struct pairs ranking;
    /* Not replicated. It keeps clients from choosing slots of the index. */
    uint64_t salt;
    struct u64map index[SHARDS]; /* the page with a name's latest end */
};

static void encode(void *ctx, const struct row *row, struct buf *out)
{
    const struct page *page = container_of(row, const struct page, row);
    buf_add_uvarint(out, page->first_ms);
    buf_add_u8(out, page->holder->owner.api);
    buf_add_blob(out, page->holder->owner.name);
    for (uint32_t i = 0; i < page->count; i++) {
        const struct entry *entry = &page->entries[i];
        uint64_t key = entry->outcome >> 2;
        buf_add_u8(out, (uint8_t)((entry->outcome & STATE_MASK) |
                                  (key != 0 ? HAS_KEY : 0U) |
                                  (entry->schedule != 0 ? HAS_SCHEDULE : 0U)));
        buf_add_u64(out, entry->name);
        if (key != 0) {
            buf_add_u64(out, key);
        }
        if (entry->schedule != 0) {
            buf_add_u64(out, entry->schedule);
        }
    }
}

struct ended *ended_create(struct rows *rs)
{
    struct ended *e = mem_zalloc(1, sizeof *e);
    e->rows = rs;
    e->salt = hash_bytes("ended", 5);
    list_init(&e->pages);
    e->recent = &e->pages;
    ended_set_limit(e, 0);
    rows_set_encoder(rs, ROW_ENDED, encode, NULL);
    return e;
}

void ended_destroy(struct ended *e)
{
    size_t cursor = 0;
    uint64_t key = 0;
    struct page *page = NULL;
    while ((page = u64map_next(&e->by_key, &cursor, &key)) != NULL) {
        mem_free(page->entries);
        mem_free(page);
    }
    cursor = 0;
    struct hashmap_node *node = NULL;
    while ((node = hashmap_next(&e->holders, &cursor)) != NULL) {
        mem_free(container_of(node, struct holder, node));
    }
    for (unsigned i = 0; i < SHARDS; i++) {
        u64map_close(&e->index[i]);
    }
    u64map_close(&e->by_key);
    hashmap_close(&e->holders);
    pairs_close(&e->ranking);
    mem_free(e);
}

void ended_prefetch(const struct ended *e, uint64_t name)
{
    u64map_prefetch(&e->index[name % SHARDS], name ^ e->salt);
}

/* ---- owners */

static bool holder_matches(const struct hashmap_node *node, const void *key)
{
    return delayed_owner_equal(
        container_of(node, const struct holder, node)->owner,
        *(const struct delayed_owner *)key);
}

/* The caller gives a new holder a page. */
static struct holder *holder_of(struct ended *e, struct delayed_owner owner)
{
    uint64_t hash = hash_bytes(owner.name.p, owner.name.len);
    struct hashmap_node *node =
        hashmap_get(&e->holders, hash, holder_matches, &owner);
    if (node != NULL) {
        return container_of(node, struct holder, node);
    }
    struct holder *h = mem_zalloc(1, sizeof *h + owner.name.len);
    list_init(&h->pages);
    bytes_put(h->name, owner.name);
    h->owner =
        (struct delayed_owner){owner.api, bytes_of(h->name, owner.name.len)};
    hashmap_add(&e->holders, &h->node, hash);
    return h;
}

/* Call after its pages have changed. Frees a holder that has none left. */
static void holder_update(struct ended *e, struct holder *h)
{
    const struct pair old = h->rank;
    if (list_empty(&h->pages)) {
        hashmap_remove(&e->holders, &h->node);
        mem_free(h);
    } else {
        const struct page *oldest =
            container_of(h->pages.next, struct page, holder_link);
        h->rank = (struct pair){h->weight, ~oldest->row.key};
        if (h->rank.high == old.high && h->rank.low == old.low) {
            return;
        }
        pairs_add(&e->ranking, h->rank);
    }
    (void)pairs_remove(&e->ranking, old);
}

/* The largest owner's oldest page; NULL if there are no pages. */
static struct page *next_victim(const struct ended *e)
{
    const struct pair *largest = pairs_last(&e->ranking);
    return largest == NULL ? NULL : u64map_get(&e->by_key, ~largest->low);
}

/* ---- pages */

static uint64_t page_capacity(const struct ended *e)
{
    uint64_t part = e->limit / PAGES_MIN + 1;
    return part < ENDED_PAGE_NAMES ? part : ENDED_PAGE_NAMES;
}

/* What it counts towards the limit. */
static uint64_t page_weight(const struct page *page)
{
    uint64_t names = page->count > ENDED_PAGE_WEIGHT_MIN
                         ? page->count
                         : ENDED_PAGE_WEIGHT_MIN;
    return names + page->holder->owner.name.len / ENDED_NAME_BYTES;
}

/* A name that is used again takes the place of its earlier end in time, so a
 * fixed set of names never reaches the limit. */
static uint64_t page_growth(const struct page *page)
{
    return page->reused < page->count ? page_weight(page) - page->reused : 0;
}

/* Call after the limit or a page's growth has changed. It moves by at most so
 * many pages, and the next call goes on. */
static void update_recent(struct ended *e, size_t steps)
{
    uint64_t half = e->limit - e->limit / 2;
    for (; steps > 0 && e->recent_growth < half && e->recent->prev != &e->pages;
         steps--) {
        e->recent = e->recent->prev;
        struct page *page = container_of(e->recent, struct page, link);
        page->is_recent = true;
        e->recent_growth += page_growth(page);
    }
    for (; steps > 0 && e->recent_growth > half; steps--) {
        struct page *page = container_of(e->recent, struct page, link);
        if (e->recent_growth - page_growth(page) < half) {
            return;
        }
        page->is_recent = false;
        e->recent_growth -= page_growth(page);
        e->recent = e->recent->next;
    }
}

void ended_set_limit(struct ended *e, uint64_t names)
{
    e->limit = names != 0 ? names : ENDED_NAMES_DEFAULT;
    update_recent(e, SIZE_MAX);
}

static uint64_t page_until_ms(const struct page *page)
{
    return page->first_ms + ENDED_SPAN_MS + ENDED_KEEP_MS;
}

static bool page_has_expired(const struct page *page, uint64_t now_ms)
{
    return now_ms > page_until_ms(page);
}

static uint64_t last_key(const struct ended *e)
{
    return list_empty(&e->pages)
               ? 0
               : container_of(e->pages.prev, struct page, link)->row.key;
}

/* The caller sets up its row, and updates the holder. */
static struct page *page_create(struct ended *e, struct holder *h, uint64_t key,
                                uint64_t first_ms)
{
    struct page *page = mem_zalloc(1, sizeof *page);
    page->holder = h;
    page->first_ms = first_ms;
    page->is_recent = true;
    list_push_back(&e->pages, &page->link);
    e->recent = e->recent == &e->pages ? &page->link : e->recent;
    list_push_back(&h->pages, &page->holder_link);
    (void)u64map_put(&e->by_key, key, page);
    h->weight += page_weight(page);
    e->weight += page_weight(page);
    return page;
}

/* The name must be in the page. */
static struct entry *page_find(const struct page *page, uint64_t name)
{
    uint32_t i = 0;
    while (page->entries[i].name != name) {
        i++;
        assert(i < page->count);
    }
    return &page->entries[i];
}

/* Returns the page that had the name's latest end before, or NULL. The caller
 * updates the holder. */
static struct page *page_put(struct ended *e, struct page *page,
                             struct entry entry)
{
    struct page *old =
        u64map_put(&e->index[entry.name % SHARDS], entry.name ^ e->salt, page);
    if (old == page) {
        *page_find(page, entry.name) = entry;
        return old;
    }
    if (old != NULL) {
        old->visible--;
    } else {
        e->names++;
    }
    if ((page->count & (page->count - 1)) == 0) {
        size_t capacity = page->count == 0 ? 1 : (size_t)page->count * 2;
        page->entries = mem_realloc(page->entries, capacity * sizeof entry);
    }
    uint64_t before = page_weight(page);
    uint64_t growth = page_growth(page);
    page->entries[page->count++] = entry;
    page->visible++;
    if (old != NULL) {
        page->reused++;
    }
    e->recent_growth += page->is_recent ? page_growth(page) - growth : 0;
    page->holder->weight += page_weight(page) - before;
    e->weight += page_weight(page) - before;
    return old;
}

/* It is its owner's oldest, or wholly hidden. Otherwise an end that it hides
 * would reappear at the next start. */
static void page_remove(struct ended *e, struct page *page)
{
    for (uint32_t i = 0; page->visible > 0 && i < page->count; i++) {
        ended_prefetch(e, page->entries[i].name);
    }
    for (uint32_t i = 0; page->visible > 0 && i < page->count; i++) {
        uint64_t name = page->entries[i].name;
        struct u64map *shard = &e->index[name % SHARDS];
        if (u64map_get(shard, name ^ e->salt) == page) {
            (void)u64map_remove(shard, name ^ e->salt);
            u64map_shrink(shard);
        }
    }
    e->names -= page->visible;
    e->weight -= page_weight(page);
    page->holder->weight -= page_weight(page);
    e->recent_growth -= page->is_recent ? page_growth(page) : 0;
    e->recent = e->recent == &page->link ? page->link.next : e->recent;
    list_remove(&page->link);
    list_remove(&page->holder_link);
    holder_update(e, page->holder);
    (void)u64map_remove(&e->by_key, page->row.key);
    rows_remove(e->rows, &page->row);
    mem_free(page->entries);
    mem_free(page);
}

/* ---- ends */

/* The page for the owner's next end, ready to be changed. */
static struct page *open_page(struct ended *e, struct holder *h,
                              uint64_t now_ms)
{
    if (!list_empty(&h->pages)) {
        struct page *last =
            container_of(h->pages.prev, struct page, holder_link);
        if (last->count < page_capacity(e) &&
            now_ms <= last->first_ms + ENDED_SPAN_MS) {
            rows_touch(e->rows, &last->row);
            return last;
        }
    }
    uint64_t key = last_key(e) + 1;
    struct page *page = page_create(e, h, key, now_ms);
    rows_add(e->rows, &page->row, ROW_ENDED, key);
    return page;
}

static void trim(struct ended *e, uint64_t now_ms)
{
    for (unsigned n = 0; n < TRIM_MAX; n++) {
        struct page *page = container_of(e->pages.next, struct page, link);
        if (!page_has_expired(page, now_ms)) {
            page = e->weight > e->limit ? next_victim(e) : NULL;
        }
        if (page == NULL || page->row.key == last_key(e)) {
            return;
        }
        page_remove(e, page);
    }
}

static const struct page *page_of(const struct ended *e, uint64_t name)
{
    return u64map_get(&e->index[name % SHARDS], name ^ e->salt);
}

void ended_put(struct ended *e, struct delayed_owner owner, uint64_t name,
               struct name_end end, uint64_t now_ms)
{
    assert(end.state != TIMEOUT_NONE && end.state < TIMEOUT_UNKNOWN);
    assert(end.settled_by <= ENDED_KEY_MASK);
    const struct page *known = page_of(e, name);
    if (known != NULL && !delayed_owner_equal(known->holder->owner, owner)) {
        return; /* two digests collide; page_remove() needs one owner a name */
    }
    struct holder *h = holder_of(e, owner);
    struct page *page = open_page(e, h, now_ms);
    struct page *old = page_put(
        e, page,
        (struct entry){name, end.settled_by << 2 | end.state, end.schedule});
    rows_resize(e->rows, &page->row,
                owner.name.len + page->count * sizeof(struct entry));
    holder_update(e, h);
    if (old != NULL && old->visible == 0) {
        page_remove(e, old);
    }
    trim(e, now_ms);
    update_recent(e, RECENT_STEPS_MAX);
}

struct name_end ended_get(const struct ended *e, uint64_t name, uint64_t now_ms)
{
    const struct page *page = page_of(e, name);
    if (page == NULL || page_has_expired(page, now_ms)) {
        return (struct name_end){.state = TIMEOUT_UNKNOWN};
    }
    const struct entry *entry = page_find(page, name);
    return (struct name_end){(enum timeout_state)(entry->outcome & STATE_MASK),
                             entry->outcome >> 2, entry->schedule,
                             page_until_ms(page)};
}

bool ended_find_settler(const struct ended *e, struct bytes name,
                        uint64_t now_ms, struct delayed_owner *out)
{
    const struct list *link = e->pages.prev;
    for (unsigned n = 0; n < ENDED_OWNERS_PAGES_MAX && link != &e->pages;
         n++, link = link->prev) {
        const struct page *page = container_of(link, const struct page, link);
        if (page->holder->pages.prev != &page->holder_link) {
            continue; /* its owner has been tried */
        }
        *out = page->holder->owner;
        uint64_t digest = digest_of(*out, bytes_str(""), name).low;
        if (ended_get(e, digest, now_ms).state == TIMEOUT_SETTLED) {
            return true;
        }
    }
    return false;
}

static uint64_t forecast_ms(const struct ended *e, uint64_t now_ms)
{
    if (e->recent_growth * 2 < e->limit) {
        return ENDED_KEEP_MS;
    }
    const struct page *first = container_of(e->recent, struct page, link);
    uint64_t age_ms =
        min_u64(saturating_sub(now_ms, first->first_ms), ENDED_KEEP_MS);
    double full_ms =
        (double)age_ms * (double)e->limit / (double)e->recent_growth;
    return min_u64((uint64_t)full_ms, ENDED_KEEP_MS);
}

struct ended_usage ended_usage(const struct ended *e, uint64_t now_ms)
{
    struct ended_usage usage = {.names = e->names,
                                .limit = e->limit,
                                .horizon_ms = ENDED_KEEP_MS,
                                .forecast_ms = forecast_ms(e, now_ms)};
    const struct page *victim = next_victim(e);
    if (victim == NULL) {
        return usage;
    }
    usage.largest = victim->holder->owner;
    uint64_t age_ms = now_ms > victim->first_ms ? now_ms - victim->first_ms : 0;
    if (e->weight + page_capacity(e) + ENDED_PAGE_WEIGHT_MIN > e->limit &&
        age_ms < ENDED_KEEP_MS) {
        usage.horizon_ms = age_ms;
    }
    return usage;
}

/* ---- rows */

static struct entry decode_entry(struct reader *r)
{
    unsigned flags = reader_u8(r);
    struct entry entry = {.name = reader_u64(r)};
    uint64_t key = (flags & HAS_KEY) != 0 ? reader_u64(r) : 0;
    entry.outcome = key << 2 | (flags & STATE_MASK);
    entry.schedule = (flags & HAS_SCHEDULE) != 0 ? reader_u64(r) : 0;
    r->failed |= (flags & STATE_MASK) == TIMEOUT_NONE ||
                 flags > (STATE_MASK | HAS_KEY | HAS_SCHEDULE) ||
                 key > ENDED_KEY_MASK;
    return entry;
}

int ended_load(struct ended *e, uint64_t key, struct bytes value)
{
    struct reader r = reader_of(value);
    uint64_t first_ms = reader_uvarint(&r);
    unsigned api = reader_u8(&r);
    const struct delayed_owner owner = {api != 0, reader_blob(&r)};
    if (r.failed || api > 1 || first_ms > NUMBER_MAX || key > NUMBER_MAX ||
        key <= last_key(e)) {
        return ERR_CORRUPT;
    }
    struct page *page = page_create(e, holder_of(e, owner), key, first_ms);
    rows_adopt(e->rows, &page->row, ROW_ENDED, key);
    do {
        const struct page *old = page_put(e, page, decode_entry(&r));
        r.failed |= old == page || (old != NULL && old->holder != page->holder);
    } while (!r.failed && reader_left(&r) > 0 &&
             page->count < ENDED_PAGE_NAMES);
    holder_update(e, page->holder);
    update_recent(e, SIZE_MAX);
    return reader_done(&r) ? 0 : ERR_CORRUPT;
}

void ended_rows(const struct ended *e, rows_visit_fn *fn, void *ctx)
{
    for (const struct list *it = e->pages.next; it != &e->pages;
         it = it->next) {
        fn(ctx, &container_of(it, const struct page, link)->row);
    }
}
