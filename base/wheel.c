#include "base/wheel.h"

#include "base/mem.h"

#include <assert.h>

#define LEVELS    8u
#define SLOT_BITS 8u
#define SLOTS     256u
#define WORDS     (SLOTS / 64u)
#define IN_SORTED SIZE_MAX /* as wheel_item.ready */

/* Every item is in one of two places:
 *
 *   due <= cursor: in `sorted`, if it belongs at the end of that list, else in
 *                  `ready`, a binary heap; both by (due, order);
 *   due >  cursor: in a slot. Its level is the highest byte in which due and
 *                  cursor differ, its slot the value of that byte in due.
 *
 * So all slots in use on a level lie behind the cursor's own, nothing wraps
 * around, a lower level comes before every higher one, and a slot of level 0
 * holds a single due time. The cursor goes forward over times for which there
 * is no item; when it enters a slot, the slot's items are placed again. */
struct wheel {
    uint64_t cursor;
    size_t count;
    struct list sorted;
    struct wheel_item **ready;
    size_t ready_len;
    size_t ready_cap;
    uint64_t used[LEVELS][WORDS]; /* a bit per slot with items */
    struct list slots[LEVELS][SLOTS];
};

struct wheel *wheel_create(uint64_t now)
{
    struct wheel *w = mem_zalloc(1, sizeof *w);
    w->cursor = now;
    list_init(&w->sorted);
    for (unsigned level = 0; level < LEVELS; level++) {
        for (unsigned slot = 0; slot < SLOTS; slot++) {
            list_init(&w->slots[level][slot]);
        }
    }
    return w;
}

void wheel_destroy(struct wheel *w)
{
    if (w == NULL) {
        return;
    }
    mem_free(w->ready);
    mem_free(w);
}

/* ---- the heap */

static bool before(const struct wheel_item *a, const struct wheel_item *b)
{
    return a->due != b->due ? a->due < b->due : a->order < b->order;
}

static void ready_set(struct wheel *w, size_t at, struct wheel_item *item)
{
    w->ready[at] = item;
    item->ready = at + 1;
}

static void ready_up(struct wheel *w, size_t at, struct wheel_item *item)
{
    while (at > 0 && before(item, w->ready[(at - 1) / 2])) {
        ready_set(w, at, w->ready[(at - 1) / 2]);
        at = (at - 1) / 2;
    }
    ready_set(w, at, item);
}

static void ready_down(struct wheel *w, size_t at, struct wheel_item *item)
{
    for (;;) {
        size_t child = 2 * at + 1;
        if (child >= w->ready_len) {
            break;
        }
        if (child + 1 < w->ready_len &&
            before(w->ready[child + 1], w->ready[child])) {
            child++;
        }
        if (!before(w->ready[child], item)) {
            break;
        }
        ready_set(w, at, w->ready[child]);
        at = child;
    }
    ready_set(w, at, item);
}

/* The earliest item that the cursor has reached, or NULL. */
static struct wheel_item *ready_first(const struct wheel *w)
{
    struct wheel_item *top = w->ready_len > 0 ? w->ready[0] : NULL;
    if (list_empty(&w->sorted)) {
        return top;
    }
    struct wheel_item *head =
        container_of(w->sorted.next, struct wheel_item, link);
    return top != NULL && before(top, head) ? top : head;
}

/* Items that are due together mostly arrive in order, and need no heap. */
static void ready_add(struct wheel *w, struct wheel_item *item)
{
    if (list_empty(&w->sorted) ||
        before(container_of(w->sorted.prev, struct wheel_item, link), item)) {
        item->ready = IN_SORTED;
        list_push_back(&w->sorted, &item->link);
        return;
    }
    if (w->ready_len == w->ready_cap) {
        w->ready = mem_grow(w->ready, &w->ready_cap, w->ready_len + 1,
                            sizeof *w->ready);
    }
    list_init(&item->link);
    w->ready_len++;
    ready_up(w, w->ready_len - 1, item);
}

static void ready_remove(struct wheel *w, struct wheel_item *item)
{
    size_t at = item->ready - 1;
    assert(at < w->ready_len && w->ready[at] == item);
    item->ready = 0;
    w->ready_len--;
    struct wheel_item *last = w->ready[w->ready_len];
    if (last == item) {
        return;
    }
    if (at > 0 && before(last, w->ready[(at - 1) / 2])) {
        ready_up(w, at, last);
    } else {
        ready_down(w, at, last);
    }
}

/* ---- the slots */

static void place(struct wheel *w, struct wheel_item *item)
{
    if (item->due <= w->cursor) {
        ready_add(w, item);
        return;
    }
    unsigned high = 63u - (unsigned)__builtin_clzll(item->due ^ w->cursor);
    unsigned level = high / SLOT_BITS;
    unsigned slot = (unsigned)(item->due >> (level * SLOT_BITS)) % SLOTS;
    item->ready = 0;
    list_push_back(&w->slots[level][slot], &item->link);
    w->used[level][slot / 64] |= (uint64_t)1 << (slot % 64);
}

static void slot_remove(struct wheel *w, struct wheel_item *item)
{
    assert(!list_empty(&item->link));
    struct list *neighbour = item->link.next;
    list_remove(&item->link);
    if (!list_empty(neighbour)) {
        return;
    }
    /* It was the last one: what is left of the ring is the slot itself. */
    size_t n = (size_t)(neighbour - &w->slots[0][0]);
    assert(n < (size_t)LEVELS * SLOTS);
    w->used[n / SLOTS][n % SLOTS / 64] &= ~((uint64_t)1 << (n % 64));
}

struct place {
    unsigned level;
    unsigned slot;
    uint64_t start; /* the first time that belongs into it */
};

/* The slot with the earliest items; false when all are empty. */
static bool first_slot(const struct wheel *w, struct place *out)
{
    for (unsigned level = 0; level < LEVELS; level++) {
        for (unsigned word = 0; word < WORDS; word++) {
            uint64_t bits = w->used[level][word];
            if (bits == 0) {
                continue;
            }
            unsigned shift = level * SLOT_BITS;
            out->level = level;
            out->slot = word * 64 + (unsigned)__builtin_ctzll(bits);
            uint64_t above =
                shift + SLOT_BITS == 64 ? 0 : w->cursor >> (shift + SLOT_BITS);
            out->start = (above << SLOT_BITS | out->slot) << shift;
            assert(out->start > w->cursor);
            return true;
        }
    }
    return false;
}

/* Moves the cursor to the start of the first slot, and its items to lower
 * levels or among the ready ones. */
static void enter(struct wheel *w, const struct place *p)
{
    struct list items;
    list_init(&items);
    list_splice_back(&items, &w->slots[p->level][p->slot]);
    w->used[p->level][p->slot / 64] &= ~((uint64_t)1 << (p->slot % 64));
    w->cursor = p->start;
    while (!list_empty(&items)) {
        struct wheel_item *item =
            container_of(items.next, struct wheel_item, link);
        list_remove(&item->link);
        place(w, item);
    }
}

void wheel_add(struct wheel *w, struct wheel_item *item, uint64_t due,
               uint64_t order)
{
    item->due = due;
    item->order = order;
    w->count++;
    place(w, item);
}

void wheel_remove(struct wheel *w, struct wheel_item *item)
{
    assert(w->count > 0);
    w->count--;
    if (item->ready == IN_SORTED) {
        item->ready = 0;
        list_remove(&item->link);
    } else if (item->ready != 0) {
        ready_remove(w, item);
    } else {
        slot_remove(w, item);
    }
}

size_t wheel_count(const struct wheel *w)
{
    return w->count;
}

uint64_t wheel_next(struct wheel *w)
{
    struct place first;
    const struct wheel_item *item;
    while ((item = ready_first(w)) == NULL) {
        if (!first_slot(w, &first)) {
            return UINT64_MAX;
        }
        if (first.level == 0) {
            return first.start;
        }
        enter(w, &first);
    }
    return item->due;
}

struct wheel_item *wheel_first(struct wheel *w, uint64_t t)
{
    struct place first;
    struct wheel_item *item;
    while ((item = ready_first(w)) == NULL) {
        if (!first_slot(w, &first) || first.start > t) {
            /* Nothing lies between: later items are placed nearer. */
            w->cursor = t > w->cursor ? t : w->cursor;
            return NULL;
        }
        enter(w, &first);
    }
    return item->due > t ? NULL : item;
}

struct wheel_item *wheel_pop(struct wheel *w, uint64_t t)
{
    struct wheel_item *item = wheel_first(w, t);
    if (item != NULL) {
        wheel_remove(w, item);
    }
    return item;
}

static bool visit_slot(const struct list *slot,
                       bool (*fn)(void *ctx, struct wheel_item *item),
                       void *ctx)
{
    for (struct list *it = slot->next; it != slot; it = it->next) {
        if (!fn(ctx, container_of(it, struct wheel_item, link))) {
            return false;
        }
    }
    return true;
}

void wheel_foreach(const struct wheel *w,
                   bool (*fn)(void *ctx, struct wheel_item *item), void *ctx)
{
    if (!visit_slot(&w->sorted, fn, ctx)) {
        return;
    }
    for (size_t i = 0; i < w->ready_len; i++) {
        if (!fn(ctx, w->ready[i])) {
            return;
        }
    }
    for (unsigned level = 0; level < LEVELS; level++) {
        for (unsigned slot = 0; slot < SLOTS; slot++) {
            if (!visit_slot(&w->slots[level][slot], fn, ctx)) {
                return;
            }
        }
    }
}
