/* Hierarchical timing wheel: 8 levels of 256 slots, a slot of level n spans
 * 256^n ms, so that every 64-bit time has its place. Insert and remove cost
 * O(1), or O(log n) for what is about to come up (n such items); memory is the
 * caller's links.
 *
 * Time is the caller's (ms, any origin, never back). What comes up is handed
 * over sorted by (due, order), so that the order of firing does not depend on
 * how an item got into its slot.
 * Owner: the containing object's thread. */
#ifndef BROKER_BASE_WHEEL_H
#define BROKER_BASE_WHEEL_H

#include "base/list.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct wheel_item {
    struct list link;
    uint64_t due;   /* ms */
    uint64_t order; /* breaks ties of due, unique */
    size_t ready;   /* the wheel's: place among the ready ones + 1, or 0 */
};

struct wheel;

/* `now`: nothing is due before it. */
struct wheel *wheel_create(uint64_t now);
void wheel_destroy(struct wheel *w); /* items are the caller's */

/* Inserts; a due time in the past comes up at the next wheel_pop(). The item
 * is in no wheel and need not be initialised. */
void wheel_add(struct wheel *w, struct wheel_item *item, uint64_t due,
               uint64_t order);
void wheel_remove(struct wheel *w, struct wheel_item *item);
size_t wheel_count(const struct wheel *w);

/* The earliest due time, or UINT64_MAX when empty. Exact. Amortised O(1):
 * may cascade internally, which does not change the contents. */
uint64_t wheel_next(struct wheel *w);

/* The first item with due <= t by (due, order), or NULL. It stays. */
struct wheel_item *wheel_first(struct wheel *w, uint64_t t);

/* Removes and returns the first item with due <= t by (due, order), or NULL.
 * Call repeatedly. Items added meanwhile are honoured. */
struct wheel_item *wheel_pop(struct wheel *w, uint64_t t);

/* Visits all items in no order; fn returns false to stop. */
void wheel_foreach(const struct wheel *w,
                   bool (*fn)(void *ctx, struct wheel_item *item), void *ctx);

#endif
