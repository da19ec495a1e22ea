/* How many ended names are remembered, and for how long that will suffice. */
#include "base/saturating.h"
#include "broker/state/ground/ended/ended_private.h"

/* A page has at most this part of a small limit. */
#define PAGES_MIN 16U

/* Bytes of memory. Apply decides with these numbers, so they must not follow
 * the size of a struct. */
#define ENTRY_BYTES     7U
#define PAGE_BYTES      96U
#define HOLDER_BYTES    224U
#define FULL_PAGE_BYTES (PAGE_BYTES + ENDED_PAGE_NAMES * ENTRY_BYTES)

_Static_assert(sizeof(struct ended_page) + sizeof(void *) < PAGE_BYTES,
               "a page takes no more memory than it is charged");

/* ---- the sums */

/* What it counts towards the limit. */
static uint64_t page_weight(const struct ended_page *page)
{
    return max_u64(page->count, ENDED_PAGE_WEIGHT_MIN) +
           page->holder->owner.name.len / ENDED_NAME_BYTES;
}

/* A name that is used again takes the place of its earlier end in time, so a
 * fixed set of names never reaches the limit. */
static uint64_t page_growth(const struct ended_page *page)
{
    return page->reused < page->count ? page_weight(page) - page->reused : 0;
}

static uint64_t page_bytes(const struct ended_page *page)
{
    return PAGE_BYTES + (uint64_t)page->count * ENTRY_BYTES;
}

uint64_t ended_holder_bytes(const struct ended_holder *h)
{
    return HOLDER_BYTES + h->owner.name.len;
}

void ended_count_page(struct ended *e, const struct ended_page *page)
{
    page->holder->weight += page_weight(page);
    e->weight += page_weight(page);
    e->memory_bytes += page_bytes(page);
    e->page_count++;
    e->recent_growth += page->is_recent ? page_growth(page) : 0;
}

void ended_uncount_page(struct ended *e, const struct ended_page *page)
{
    page->holder->weight -= page_weight(page);
    e->weight -= page_weight(page);
    e->memory_bytes -= page_bytes(page);
    e->page_count--;
    e->recent_growth -= page->is_recent ? page_growth(page) : 0;
}

/* ---- the limit */

/* The present weight, plus the names that would fit into the rest of the memory
 * in full pages, or less those that exceed it. */
static uint64_t weight_by_memory(const struct ended *e)
{
    uint64_t granted =
        min_u64(e->basic_limit, ENDED_NAMES_MAX) * ENDED_NAME_BYTES;
    uint64_t scaled = e->weight * FULL_PAGE_BYTES + granted * ENDED_PAGE_NAMES;
    return saturating_sub(scaled, e->memory_bytes * ENDED_PAGE_NAMES) /
           FULL_PAGE_BYTES;
}

static uint64_t weight_by_disk(const struct ended *e)
{
    return min_u64(e->disk_bytes / ENDED_NAME_DISK_BYTES, ENDED_NAMES_MAX);
}

void ended_review_limit(struct ended *e)
{
    e->limit = max_u64(e->basic_limit,
                       min_u64(weight_by_memory(e), weight_by_disk(e)));
}

void ended_set_limit(struct ended *e, uint64_t names)
{
    e->basic_limit = names != 0 ? names : ENDED_NAMES_DEFAULT;
    ended_review_limit(e);
    ended_review_recent(e, SIZE_MAX);
}

void ended_set_disk(struct ended *e, uint64_t bytes)
{
    e->disk_bytes = bytes;
    ended_review_limit(e);
    ended_review_recent(e, SIZE_MAX);
}

uint64_t ended_page_capacity(const struct ended *e)
{
    return min_u64(e->basic_limit / PAGES_MIN + 1, ENDED_PAGE_NAMES);
}

/* The largest owner's oldest page; NULL if there are no pages. */
static struct ended_page *next_victim(const struct ended *e)
{
    const struct pair *largest = pairs_last(&e->ranking);
    return largest == NULL ? NULL : u64map_get(&e->oldest, ~largest->low);
}

struct ended_page *ended_excess_page(const struct ended *e)
{
    if (e->weight <= e->limit && e->page_count < TAG_INDEX_PAGES_MAX) {
        return NULL;
    }
    struct ended_page *page = next_victim(e);
    return &page->link != e->pages.prev ? page : NULL;
}

bool ended_needs_trim(const struct ended *e)
{
    return e->disk_bytes != 0 && ended_excess_page(e) != NULL;
}

/* ---- the horizon */

void ended_review_recent(struct ended *e, size_t steps)
{
    uint64_t half = e->limit - e->limit / 2;
    for (; steps > 0 && e->recent_growth < half && e->recent->prev != &e->pages;
         steps--) {
        e->recent = e->recent->prev;
        struct ended_page *page =
            container_of(e->recent, struct ended_page, link);
        page->is_recent = true;
        e->recent_growth += page_growth(page);
    }
    for (; steps > 0 && e->recent_growth > half; steps--) {
        struct ended_page *page =
            container_of(e->recent, struct ended_page, link);
        if (e->recent_growth - page_growth(page) < half) {
            return;
        }
        page->is_recent = false;
        e->recent_growth -= page_growth(page);
        e->recent = e->recent->next;
    }
}

static uint64_t forecast_ms(const struct ended *e, uint64_t now_ms)
{
    if (e->recent_growth * 2 < e->limit) {
        return ENDED_KEEP_MS;
    }
    const struct ended_page *first =
        container_of(e->recent, struct ended_page, link);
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
                                .basic_limit = e->basic_limit,
                                .lacks_disk =
                                    e->disk_bytes != 0 &&
                                    weight_by_disk(e) < weight_by_memory(e),
                                .name_memory_bytes = ENDED_NAME_MEMORY_BYTES,
                                .horizon_ms = ENDED_KEEP_MS,
                                .forecast_ms = forecast_ms(e, now_ms)};
    const struct ended_page *victim = next_victim(e);
    if (victim == NULL) {
        return usage;
    }
    usage.name_memory_bytes =
        max_u64(ENDED_NAME_MEMORY_BYTES, e->memory_bytes / e->weight);
    usage.largest = victim->holder->owner;
    uint64_t age_ms = saturating_sub(now_ms, victim->first_ms);
    if (e->weight + ended_page_capacity(e) + ENDED_PAGE_WEIGHT_MIN > e->limit &&
        age_ms < ENDED_KEEP_MS) {
        usage.horizon_ms = age_ms;
    }
    return usage;
}
