#include "broker/state/ground/ended/ended.h"

#include "base/error.h"
#include "base/hash.h"
#include "base/mem.h"
#include "broker/state/ground/ended/ended_owners.h"
#include "broker/state/ground/ended/ended_private.h"
#include "broker/state/ground/ended/ended_row.h"

#include <assert.h>

/* Pages that one ended_put() removes. */
#define TRIM_MAX 4U
/* Pages by which one ended_put() moves ended.recent. */
#define RECENT_STEPS_MAX 64U
/* So that no sum with a stored key overflows. */
#define KEY_MAX (UINT64_C(1) << 62)

struct ended *ended_create(struct rows *rs)
{
    struct ended *e = mem_zalloc(1, sizeof *e);
    e->salt = hash_bytes("ended", 5);
    list_init(&e->pages);
    e->recent = &e->pages;
    ended_values_init(&e->values, rs);
    ended_set_limit(e, 0);
    return e;
}

void ended_destroy(struct ended *e)
{
    ended_values_close(&e->values);
    LIST_FOREACH_SAFE (it, &e->pages) {
        mem_free(container_of(it, struct ended_page, link));
    }
    size_t cursor = 0;
    struct hashmap_node *node = NULL;
    while ((node = hashmap_next(&e->holders, &cursor)) != NULL) {
        mem_free(container_of(node, struct ended_holder, node));
    }
    tag_index_close(&e->index);
    u64map_close(&e->oldest);
    hashmap_close(&e->holders);
    pairs_close(&e->ranking);
    mem_free(e);
}

void ended_set_source(struct ended *e, struct row_source source)
{
    assert(source.read != NULL || e->values.on_disk == 0);
    e->values.source = source;
}

bool ended_step(struct ended *e)
{
    bool more = ended_values_step(&e->values);
    return tag_index_step(&e->index) || more;
}

/* ---- owners */

static bool holder_matches(const struct hashmap_node *node, const void *key)
{
    return delayed_owner_equal(
        container_of(node, const struct ended_holder, node)->owner,
        *(const struct delayed_owner *)key);
}

static uint64_t holder_hash(struct delayed_owner owner)
{
    return hash_bytes(owner.name.p, owner.name.len);
}

struct ended_holder *ended_find_holder(const struct ended *e,
                                       struct delayed_owner owner)
{
    struct hashmap_node *node =
        hashmap_get(&e->holders, holder_hash(owner), holder_matches, &owner);
    return node != NULL ? container_of(node, struct ended_holder, node) : NULL;
}

/* The caller gives a new holder a page. */
static struct ended_holder *holder_of(struct ended *e,
                                      struct delayed_owner owner)
{
    struct ended_holder *h = ended_find_holder(e, owner);
    if (h != NULL) {
        return h;
    }
    h = mem_zalloc(1, sizeof *h + owner.name.len);
    list_init(&h->pages);
    bytes_put(h->name, owner.name);
    h->owner =
        (struct delayed_owner){owner.api, bytes_of(h->name, owner.name.len)};
    hashmap_add(&e->holders, &h->node, holder_hash(owner));
    e->memory_bytes += ended_holder_bytes(h);
    return h;
}

/* Call after its pages have changed. Frees a holder that has none left. */
static void holder_update(struct ended *e, struct ended_holder *h)
{
    const struct pair old = h->rank;
    struct pair rank = {0};
    if (list_empty(&h->pages)) {
        hashmap_remove(&e->holders, &h->node);
        ended_subjects_forget_holder(e, h);
        e->memory_bytes -= ended_holder_bytes(h);
        mem_free(h);
    } else {
        struct ended_page *oldest =
            container_of(h->pages.next, struct ended_page, holder_link);
        rank = (struct pair){h->weight, ~oldest->key};
        if (rank.high == old.high && rank.low == old.low) {
            return;
        }
        h->rank = rank;
        pairs_add(&e->ranking, rank);
        if (rank.low != old.low) {
            (void)u64map_put(&e->oldest, oldest->key, oldest);
        }
    }
    if (rank.low != old.low) {
        (void)u64map_remove(&e->oldest, ~old.low);
    }
    (void)pairs_remove(&e->ranking, old);
    ended_review_limit(e);
}

/* ---- lookups */

static uint64_t hash_of(const struct ended *e, struct name_digest name)
{
    return hash_u64(name.low ^ e->salt);
}

void ended_prefetch(const struct ended *e, struct name_digest name)
{
    tag_index_prefetch(&e->index, hash_of(e, name));
}

bool ended_rows_to_read(const struct ended *e, struct name_digest name,
                        struct buf *keys)
{
    uint32_t cursor = 0;
    const struct ended_page *page = NULL;
    while ((page = tag_index_next(&e->index, hash_of(e, name), &cursor)) !=
           NULL) {
        if (page->is_on_disk) {
            buf_add_u64(keys, page->key);
        }
    }
    return cursor != 0;
}

struct lookup {
    struct ended_page *page; /* with the name's latest end; NULL: none */
    struct ended_place place;
    bool is_closed; /* a row could not be read */
};

/* The index may also name a page in which the name is hidden, by chance, and on
 * one node only. The result must not depend on that. */
static struct lookup look_up(const struct ended *e, struct name_digest name)
{
    struct lookup found = {0};
    uint64_t partial_key = 0; /* the newest page with a partial match */
    uint32_t cursor = 0;
    struct ended_page *page = NULL;
    while ((page = tag_index_next(&e->index, hash_of(e, name), &cursor)) !=
           NULL) {
        const struct bytes row = ended_value_read(&e->values, page);
        if (row.len == 0) {
            return (struct lookup){.is_closed = true};
        }
        struct ended_place place;
        enum ended_match match = ended_row_find(row, name, &place);
        if (match == ENDED_MATCH_PARTIAL && page->key > partial_key) {
            partial_key = page->key;
        } else if (match == ENDED_MATCH_FOUND &&
                   (found.page == NULL || page->key > found.page->key)) {
            found = (struct lookup){.page = page, .place = place};
        }
    }
    /* The first wide digest with the same `low` has hidden a narrow one. */
    if (found.page != NULL && found.place.entry.name.high == 0 &&
        partial_key > found.page->key) {
        found.page = NULL;
    }
    return found;
}

struct name_end ended_get(const struct ended *e, struct name_digest name,
                          uint64_t now_ms)
{
    struct lookup found = look_up(e, name);
    if (found.page == NULL || now_ms > ended_page_until_ms(found.page)) {
        return (struct name_end){.state = found.is_closed ? TIMEOUT_NONE
                                                          : TIMEOUT_UNKNOWN};
    }
    found.place.entry.end.until_ms = ended_page_until_ms(found.page);
    return found.place.entry.end;
}

void ended_recent_owners(const struct ended *e, ended_owner_fn *fn, void *ctx)
{
    const struct list *link = e->pages.prev;
    for (unsigned n = 0; n < ENDED_OWNERS_PAGES_MAX && link != &e->pages;
         n++, link = link->prev) {
        const struct ended_page *page =
            container_of(link, const struct ended_page, link);
        bool is_newest = page->holder->pages.prev == &page->holder_link;
        if (is_newest && !fn(ctx, page->holder->owner)) {
            return;
        }
    }
}

/* ---- pages */

static uint64_t last_key(const struct ended *e)
{
    return list_empty(&e->pages)
               ? 0
               : container_of(e->pages.prev, struct ended_page, link)->key;
}

/* The caller gives it a row, and updates the holder. */
static struct ended_page *page_create(struct ended *e, struct ended_holder *h,
                                      uint64_t key, uint64_t first_ms,
                                      uint8_t losses)
{
    struct ended_page *page = mem_alloc(sizeof *page);
    *page = (struct ended_page){.holder = h,
                                .key = key,
                                .first_ms = first_ms,
                                .is_recent = true,
                                .losses = losses};
    ended_subjects_open_page(e, page);
    page->number = tag_index_open_page(&e->index, page);
    list_push_back(&e->pages, &page->link);
    e->recent = e->recent == &e->pages ? &page->link : e->recent;
    list_push_back(&h->pages, &page->holder_link);
    ended_count_page(e, page);
    return page;
}

/* Appends an entry to the page's `row`. `latest` has the earlier page with the
 * name's latest end, if any. The caller updates the holder. */
static void page_append(struct ended *e, struct ended_page *page,
                        struct buf *row, const struct ended_entry *entry,
                        const struct lookup *latest)
{
    struct ended_page *old = latest->page;
    assert(page->count < ENDED_PAGE_NAMES && old != page);
    uint64_t hash = hash_of(e, entry->name);
    if (old != NULL) {
        tag_index_remove(&e->index, hash, old->number);
        ended_subjects_remove(e, old, latest->place.entry.end.subject);
        old->visible--;
    } else {
        e->names++;
    }
    tag_index_add(&e->index, hash, page->number);
    ended_subjects_add(e, page, entry->end.subject);
    ended_row_append(row, entry);
    ended_uncount_page(e, page);
    page->count++;
    page->visible++;
    page->reused = (uint8_t)(page->reused + (old != NULL));
    ended_count_page(e, page);
}

/* It is its owner's oldest, or wholly hidden. Otherwise an end that it hides
 * would reappear at the next start. */
static void page_remove(struct ended *e, struct ended_page *page)
{
    tag_index_close_page(&e->index, page->number,
                         (uint8_t)(page->visible + page->subjects));
    e->names -= page->visible;
    ended_uncount_page(e, page);
    e->recent = e->recent == &page->link ? page->link.next : e->recent;
    list_remove(&page->link);
    list_remove(&page->holder_link);
    holder_update(e, page->holder);
    ended_value_remove(&e->values, page);
    mem_free(page);
}

/* ---- ends */

/* The page for the owner's next end. */
static struct ended_page *open_page(struct ended *e, struct ended_holder *h,
                                    uint64_t now_ms)
{
    if (!list_empty(&h->pages)) {
        struct ended_page *last =
            container_of(h->pages.prev, struct ended_page, holder_link);
        if (last->count < ended_page_capacity(e) &&
            now_ms <= last->first_ms + ENDED_SPAN_MS) {
            return last;
        }
    }
    struct ended_page *page = page_create(e, h, last_key(e) + 1, now_ms,
                                          ended_losses_inherited(e, h));
    (void)ended_value_create(&e->values, page, false);
    return page;
}

static void trim(struct ended *e, uint64_t now_ms)
{
    for (unsigned n = 0; n < TRIM_MAX; n++) {
        struct ended_page *page =
            container_of(e->pages.next, struct ended_page, link);
        bool has_expired = now_ms > ended_page_until_ms(page);
        if (!has_expired) {
            page = ended_excess_page(e);
        }
        if (page == NULL || page->key == last_key(e)) {
            return;
        }
        ended_losses_record(e, page, !has_expired);
        page_remove(e, page);
    }
}

void ended_put(struct ended *e, struct delayed_owner owner,
               struct name_digest name, struct name_end end, uint64_t now_ms)
{
    assert(end.state != TIMEOUT_NONE && end.state < TIMEOUT_UNKNOWN);
    assert(end.settled_by <= ENDED_KEY_MASK);
    const struct lookup old = look_up(e, name);
    assert(!old.is_closed);
    if (old.page != NULL &&
        !delayed_owner_equal(old.page->holder->owner, owner)) {
        return; /* two digests collide; page_remove() needs one owner a name */
    }
    const struct ended_entry entry = {name, end};
    struct ended_holder *h = holder_of(e, owner);
    struct ended_page *page = open_page(e, h, now_ms);
    struct buf *row = ended_value_edit(&e->values, page);
    if (old.page == page) {
        ended_subjects_remove(e, page, old.place.entry.end.subject);
        ended_subjects_add(e, page, end.subject);
        ended_row_replace(row, &old.place, &entry);
    } else {
        page_append(e, page, row, &entry, &old);
    }
    ended_value_edited(&e->values, page);
    holder_update(e, h);
    if (old.page != NULL && old.page->visible == 0) {
        page_remove(e, old.page);
    }
    ended_review_limit(e);
    trim(e, now_ms);
    ended_review_recent(e, RECENT_STEPS_MAX);
}

void ended_trim(struct ended *e, size_t pages)
{
    for (size_t n = 0; n < pages && ended_needs_trim(e); n++) {
        struct ended_page *page = ended_excess_page(e);
        ended_losses_record(e, page, true);
        page_remove(e, page);
    }
    ended_review_recent(e, pages);
}

/* ---- loading */

/* False if a name is twice in the page, or has another owner. */
static bool load_entries(struct ended *e, struct ended_page *page,
                         const struct ended_entry *entries, size_t count)
{
    struct buf *row = ended_value_create(&e->values, page, true);
    (void)buf_reserve(row, count * ENDED_ENTRY_BYTES_MAX);
    for (size_t i = 0; i < count; i++) {
        const struct lookup old = look_up(e, entries[i].name);
        if (old.page == page ||
            (old.page != NULL && old.page->holder != page->holder)) {
            return false;
        }
        page_append(e, page, row, &entries[i], &old);
    }
    return true;
}

int ended_load(struct ended *e, uint64_t key, struct bytes value)
{
    struct reader r = reader_of(value);
    const struct ended_header header = ended_row_header(&r);
    struct ended_entry entries[ENDED_PAGE_NAMES];
    size_t count = 0;
    do {
        entries[count] = ended_row_entry(&r);
        ended_prefetch(e, entries[count++].name);
    } while (!r.failed && reader_left(&r) > 0 && count < ENDED_PAGE_NAMES);
    if (!reader_done(&r) || key > KEY_MAX || key <= last_key(e)) {
        return ERR_CORRUPT;
    }
    struct ended_holder *h = holder_of(e, header.owner);
    struct ended_page *page =
        page_create(e, h, key, header.first_ms, header.losses);
    bool is_valid = load_entries(e, page, entries, count);
    if (e->values.source.read != NULL) {
        ended_value_evict(&e->values, page);
    }
    holder_update(e, h);
    ended_review_recent(e, SIZE_MAX);
    return is_valid ? 0 : ERR_CORRUPT;
}
