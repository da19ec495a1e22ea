/* The rules by which feature levels 4 to 8 remember ended names, without any
 * index. Those levels are released, so these rules and numbers never change.
 * Owners are numbers below ORACLE_OWNERS, and each name has one owner. */
#ifndef TESTS_STATE_GROUND_ENDED_ENDED_ORACLE_H
#define TESTS_STATE_GROUND_ENDED_ENDED_ORACLE_H

#include "base/mem.h"
#include "broker/state/ground/ended/ended.h"

#define ORACLE_OWNERS     256U
#define ORACLE_PAGE_NAMES 64U
#define ORACLE_SPAN_MS    UINT64_C(60000)
#define ORACLE_KEEP_MS    UINT64_C(604800000)

struct oracle_page {
    uint32_t owner, count;
    uint64_t owner_weight; /* of the owner's name */
    uint64_t first_ms;
    struct oracle_entry {
        uint64_t name;
        struct name_end end;
        bool is_hidden;
    } entries[ORACLE_PAGE_NAMES];
};

/* Zero-initialised and with a limit, it is empty and valid. */
struct oracle {
    uint64_t limit;
    struct oracle_page **pages; /* oldest first */
    size_t count, cap;
    uint64_t evicted, expired, hidden; /* pages, by why they were removed */
};

static inline void oracle_remove(struct oracle *o, size_t index)
{
    mem_free(o->pages[index]);
    o->count--;
    memmove((void *)(o->pages + index), (void *)(o->pages + index + 1),
            (o->count - index) * sizeof(struct oracle_page *));
}

static inline void oracle_close(struct oracle *o)
{
    while (o->count > 0) {
        oracle_remove(o, o->count - 1);
    }
    mem_free((void *)o->pages);
}

static inline uint64_t oracle_until_ms(const struct oracle_page *page)
{
    return page->first_ms + ORACLE_SPAN_MS + ORACLE_KEEP_MS;
}

/* The name's latest end, or NULL. Sets *index to its page. */
static inline struct oracle_entry *oracle_find(const struct oracle *o,
                                               uint64_t name, size_t *index)
{
    for (*index = o->count; (*index)-- > 0;) {
        struct oracle_page *page = o->pages[*index];
        for (uint32_t i = 0; i < page->count; i++) {
            if (page->entries[i].name == name) {
                return &page->entries[i];
            }
        }
    }
    return NULL;
}

static inline struct name_end oracle_get(const struct oracle *o, uint64_t name,
                                         uint64_t now_ms)
{
    size_t index = 0;
    const struct oracle_entry *entry = oracle_find(o, name, &index);
    if (entry == NULL || now_ms > oracle_until_ms(o->pages[index])) {
        return (struct name_end){.state = TIMEOUT_UNKNOWN};
    }
    struct name_end end = entry->end;
    end.until_ms = oracle_until_ms(o->pages[index]);
    return end;
}

static inline uint64_t oracle_visible(const struct oracle_page *page)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < page->count; i++) {
        count += !page->entries[i].is_hidden;
    }
    return count;
}

static inline uint64_t oracle_names(const struct oracle *o)
{
    uint64_t count = 0;
    for (size_t i = 0; i < o->count; i++) {
        count += oracle_visible(o->pages[i]);
    }
    return count;
}

/* The oldest page of the largest owners, or `count` within the limit. */
static inline size_t oracle_victim(const struct oracle *o)
{
    uint64_t weights[ORACLE_OWNERS] = {0};
    uint64_t total = 0;
    for (size_t i = 0; i < o->count; i++) {
        const struct oracle_page *page = o->pages[i];
        uint64_t weight =
            (page->count > 4 ? page->count : 4) + page->owner_weight;
        weights[page->owner] += weight;
        total += weight;
    }
    size_t victim = 0;
    for (size_t i = 1; i < o->count; i++) {
        if (weights[o->pages[i]->owner] > weights[o->pages[victim]->owner]) {
            victim = i;
        }
    }
    return total > o->limit ? victim : o->count;
}

static inline void oracle_trim(struct oracle *o, uint64_t now_ms)
{
    for (unsigned n = 0; n < 4; n++) {
        bool has_expired = now_ms > oracle_until_ms(o->pages[0]);
        size_t index = has_expired ? 0 : oracle_victim(o);
        if (index + 1 >= o->count) {
            return; /* the newest page stays */
        }
        o->expired += has_expired;
        o->evicted += !has_expired;
        oracle_remove(o, index);
    }
}

static inline struct oracle_page *
oracle_open_page(struct oracle *o, uint32_t owner, uint64_t now_ms)
{
    size_t after = o->count;
    while (after > 0 && o->pages[after - 1]->owner != owner) {
        after--;
    }
    struct oracle_page *page = after > 0 ? o->pages[after - 1] : NULL;
    if (page != NULL && page->count < ORACLE_PAGE_NAMES &&
        page->count <= o->limit / 16 &&
        now_ms <= page->first_ms + ORACLE_SPAN_MS) {
        return page;
    }
    page = mem_zalloc(1, sizeof *page);
    page->owner = owner;
    page->first_ms = now_ms;
    o->pages = (struct oracle_page **)mem_grow(
        (void *)o->pages, &o->cap, o->count + 1, sizeof(struct oracle_page *));
    o->pages[o->count++] = page;
    return page;
}

/* `owner_bytes` is the length of the owner's name. */
static inline void oracle_put(struct oracle *o, uint32_t owner,
                              size_t owner_bytes, struct oracle_entry entry,
                              uint64_t now_ms)
{
    size_t index = 0;
    struct oracle_entry *old = oracle_find(o, entry.name, &index);
    struct oracle_page *page = oracle_open_page(o, owner, now_ms);
    page->owner_weight = owner_bytes / 64;
    if (old != NULL && o->pages[index] == page) {
        *old = entry;
        old = NULL;
    } else {
        page->entries[page->count++] = entry;
    }
    if (old != NULL) {
        old->is_hidden = true;
        if (oracle_visible(o->pages[index]) == 0) {
            o->hidden++;
            oracle_remove(o, index);
        }
    }
    oracle_trim(o, now_ms);
}

#endif
