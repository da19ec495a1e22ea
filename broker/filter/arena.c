#include "broker/filter/arena.h"

#include "base/mem.h"

#include <assert.h>
#include <stdbool.h>
#include <string.h>

#define PAGE_COUNT_MAX ((size_t)1 << (32 - ARENA_PAGE_BITS))
#define EXACT_CLASSES  64u /* up to 64 units each size has its class */
#define STEPS          4u  /* classes per doubling above that */
#define SPARE_MAX      8u  /* pages kept for the next use */

/* Lists go through page numbers; 0 ends them. */
struct arena_page {
    uint32_t next;
    uint32_t prev;
    uint32_t free;  /* first free record, 0: none; it holds the next */
    uint16_t live;  /* records in use */
    uint16_t fresh; /* records handed out at least once */
    uint8_t class;
};

/* ---- size classes */

static uint32_t class_of(uint32_t units)
{
    if (units <= EXACT_CLASSES) {
        return units;
    }
    /* 65..128 units: doubling 0, 129..256: doubling 1, ... */
    uint32_t doubling = 25u - (uint32_t)__builtin_clz(units - 1);
    uint32_t base = EXACT_CLASSES << doubling;
    uint32_t step = (units - base - 1) / (base / STEPS);
    return EXACT_CLASSES + 1 + doubling * STEPS + step;
}

static uint32_t class_units(uint32_t class)
{
    if (class <= EXACT_CLASSES) {
        return class;
    }
    uint32_t doubling = (class - EXACT_CLASSES - 1) / STEPS;
    uint32_t step = (class - EXACT_CLASSES - 1) % STEPS;
    uint32_t base = EXACT_CLASSES << doubling;
    return base + base / STEPS * (step + 1);
}

/* ---- pages */

static void list_push(struct filter_arena *a, uint32_t *head, uint32_t page)
{
    struct arena_page *p = &a->pages[page];
    p->prev = 0;
    p->next = *head;
    if (*head != 0) {
        a->pages[*head].prev = page;
    }
    *head = page;
}

static void list_unlink(struct filter_arena *a, uint32_t *head, uint32_t page)
{
    struct arena_page *p = &a->pages[page];
    if (p->prev != 0) {
        a->pages[p->prev].next = p->next;
    } else {
        *head = p->next;
    }
    if (p->next != 0) {
        a->pages[p->next].prev = p->prev;
    }
}

static uint32_t list_pop(struct filter_arena *a, uint32_t *head)
{
    uint32_t page = *head;
    list_unlink(a, head, page);
    return page;
}

static uint32_t page_number_new(struct filter_arena *a)
{
    size_t page = a->page_count == 0 ? 1 : a->page_count;
    assert(page < PAGE_COUNT_MAX);
    a->page_count = page + 1;
    a->pages =
        mem_grow(a->pages, &a->page_cap, a->page_count, sizeof a->pages[0]);
    a->memory =
        mem_grow(a->memory, &a->memory_cap, a->page_count, sizeof a->memory[0]);
    a->memory[0] = NULL;
    return (uint32_t)page;
}

/* A page without records. */
static uint32_t page_take(struct filter_arena *a)
{
    if (a->spare != 0) {
        a->spare_count--;
        return list_pop(a, &a->spare);
    }
    uint32_t page =
        a->unused != 0 ? list_pop(a, &a->unused) : page_number_new(a);
    a->memory[page] = mem_alloc(ARENA_RECORD_MAX);
    return page;
}

static void page_give(struct filter_arena *a, uint32_t page)
{
    if (a->spare_count < SPARE_MAX) {
        a->spare_count++;
        list_push(a, &a->spare, page);
        return;
    }
    mem_free(a->memory[page]);
    a->memory[page] = NULL;
    list_push(a, &a->unused, page);
}

static void page_start(struct filter_arena *a, uint32_t class)
{
    uint32_t page = page_take(a);
    a->pages[page] = (struct arena_page){.class = (uint8_t) class};
    list_push(a, &a->partial[class], page);
}

static bool page_full(const struct arena_page *p)
{
    return p->free == 0 && p->fresh == ARENA_PAGE_UNITS / class_units(p->class);
}

/* ---- records */

uint32_t filter_arena_take(struct filter_arena *a, size_t size)
{
    assert(size > 0 && size <= ARENA_RECORD_MAX);
    uint32_t class = class_of((uint32_t)((size + ARENA_UNIT - 1) / ARENA_UNIT));
    if (a->partial[class] == 0) {
        page_start(a, class);
    }
    uint32_t page = a->partial[class];
    struct arena_page *p = &a->pages[page];
    uint32_t ref = p->free;
    if (ref != 0) {
        memcpy(&p->free, filter_arena_at(a, ref), sizeof p->free);
    } else {
        ref = (page << ARENA_PAGE_BITS) + p->fresh * class_units(class);
        p->fresh++;
    }
    p->live++;
    if (page_full(p)) {
        list_unlink(a, &a->partial[class], page);
    }
    return ref;
}

void filter_arena_give(struct filter_arena *a, uint32_t ref)
{
    uint32_t page = ref >> ARENA_PAGE_BITS;
    struct arena_page *p = &a->pages[page];
    assert(p->live > 0);
    if (page_full(p)) {
        list_push(a, &a->partial[p->class], page);
    }
    memcpy(filter_arena_at(a, ref), &p->free, sizeof p->free);
    p->free = ref;
    p->live--;
    if (p->live == 0) {
        list_unlink(a, &a->partial[p->class], page);
        page_give(a, page);
    }
}

void filter_arena_close(struct filter_arena *a)
{
    for (size_t i = 1; i < a->page_count; i++) {
        mem_free(a->memory[i]);
    }
    mem_free(a->memory);
    mem_free(a->pages);
    *a = (struct filter_arena){0};
}
