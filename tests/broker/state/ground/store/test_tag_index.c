#include "broker/state/ground/store/tag_index.h"

#include "base/hash.h"
#include "base/mem.h"

#include <criterion/criterion.h>

#define PAGE_ENTRIES 64U

struct page {
    uint64_t first;  /* its entries are the hashes of consecutive numbers */
    uint32_t number; /* 0: it is closed */
    uint8_t count;
};

static struct tag_index tags;
static uint64_t hash_mask = UINT64_MAX;

static void tear_down(void)
{
    tag_index_close(&tags);
}

TestSuite(tag_index, .fini = tear_down);

static uint64_t hash_of(uint64_t n)
{
    return hash_u64(n) & hash_mask;
}

static void fill(struct page *page, uint64_t first)
{
    *page =
        (struct page){first, tag_index_open_page(&tags, page), PAGE_ENTRIES};
    for (uint64_t n = first; n < first + PAGE_ENTRIES; n++) {
        tag_index_add(&tags, hash_of(n), page->number);
    }
}

static void drop(struct page *page)
{
    tag_index_close_page(&tags, page->number, page->count);
    page->number = 0;
}

/* How often the search names the page; all of them if it is NULL. */
static unsigned candidates(uint64_t hash, const struct page *wanted)
{
    unsigned count = 0;
    uint32_t cursor = 0;
    const struct page *page = NULL;
    while ((page = tag_index_next(&tags, hash, &cursor)) != NULL) {
        count += wanted == NULL || page == wanted;
        if (page->number == 0) {
            cr_assert_fail("a closed page is a candidate");
        }
    }
    return count;
}

static bool has_all(const struct page *page)
{
    bool has = true;
    for (uint64_t n = page->first; n < page->first + page->count; n++) {
        has = has && candidates(hash_of(n), page) > 0;
    }
    return has;
}

static void churn(void)
{
    enum { PAGES = 300 };
    static struct page pages[PAGES];
    for (uint64_t step = 1; step <= 12000; step++) {
        uint64_t draw = hash_u64(~step);
        struct page *page = &pages[draw % PAGES];
        if (page->number == 0) {
            fill(page, step * PAGE_ENTRIES);
        } else if (!has_all(page)) {
            cr_assert_fail("an entry is missing at step %u", (unsigned)step);
        } else if ((draw >> 32U) % 3 == 0) {
            drop(page);
        } else {
            for (unsigned n = 0; n < 20 && page->count > 0; n++) {
                tag_index_remove(&tags, hash_of(page->first + --page->count),
                                 page->number);
            }
        }
        if (step % 1000 == 0) {
            (void)tag_index_step(&tags);
        }
    }
    uint64_t entries = 0;
    for (const struct page *page = pages; page < pages + PAGES; page++) {
        entries += page->number != 0 ? page->count : 0;
    }
    cr_assert_eq(tags.entries - tags.dropped, entries);
}

Test(tag_index, no_entry_is_lost_in_many_small_shards)
{
    churn();
}

Test(tag_index, no_entry_is_lost_in_two_large_shards)
{
    hash_mask = UINT64_MAX >> 12U;
    churn();
    cr_assert_lt(tags.last_number, 600, "numbers are used again");
}

Test(tag_index, equal_hashes_at_the_end_of_a_shard_are_all_found)
{
    static struct page pages[700];
    for (size_t i = 0; i < 700; i++) {
        pages[i].number = tag_index_open_page(&tags, &pages[i]);
        tag_index_add(&tags, UINT64_MAX, pages[i].number);
    }
    cr_assert_eq(candidates(UINT64_MAX, NULL), 700);
    for (size_t i = 0; i < 700; i++) {
        tag_index_remove(&tags, UINT64_MAX, pages[i].number);
        cr_assert_eq(candidates(UINT64_MAX, NULL), 699 - i);
    }
}

Test(tag_index, memory_follows_the_entries_and_few_searches_are_misled)
{
    enum { PAGES = 12500, ENTRIES = PAGES * PAGE_ENTRIES };
    struct page *pages = mem_zalloc(PAGES, sizeof *pages);
    for (uint64_t n = 0; n < (uint64_t)2 * PAGES; n++) {
        if (n >= PAGES) {
            drop(&pages[n % PAGES]);
        }
        fill(&pages[n % PAGES], n * PAGE_ENTRIES);
    }
    cr_assert_lt(tag_index_bytes(&tags), (size_t)ENTRIES * 10);
    unsigned misled = 0;
    for (uint64_t n = 0; n < 200000; n++) {
        misled += candidates(hash_of(~n), NULL);
    }
    cr_assert_lt(misled, 20, "about 5 are expected");
    for (size_t i = 100; i < PAGES; i++) {
        drop(&pages[i]);
    }
    while (tag_index_step(&tags)) {
    }
    cr_assert_lt(tag_index_bytes(&tags), (size_t)ENTRIES * 2);
    cr_assert(has_all(&pages[0]));
    mem_free(pages);
}
