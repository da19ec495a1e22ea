/* An ordered set of pointers, in chunks of some hundred bytes each: 8 to 12
 * bytes per element, appended to for free, searched in O(log n). The order is
 * the user's: it says for an element whether it lies before what is looked for.
 * Owner: the containing object's thread. */
#ifndef BROKER_STATE_GROUND_STORE_ORDERED_H
#define BROKER_STATE_GROUND_STORE_ORDERED_H

#include <stdbool.h>
#include <stddef.h>

/* Zero-initialised is empty and valid. */
struct ordered {
    struct ordered_chunk **chunks;
    size_t chunk_count;
    size_t chunk_cap;
    size_t count;
};

/* Where an element is, or would be; valid until the next change. */
struct ordered_pos {
    size_t chunk;
    size_t at;
};

/* True for a (possibly empty) front part of the elements, false behind. */
typedef bool ordered_before_fn(const void *element, const void *key);

/* The first position whose element is not before `key`. */
struct ordered_pos ordered_seek(const struct ordered *o,
                                ordered_before_fn *before, const void *key);
/* The position of `element`, which must be the one with `key`. It reads fewer
 * elements than ordered_seek(), so a large set costs fewer cache misses. */
struct ordered_pos ordered_find(const struct ordered *o,
                                ordered_before_fn *before, const void *key,
                                const void *element);
struct ordered_pos ordered_first(void);
struct ordered_pos ordered_end(const struct ordered *o);
/* The element at a position; NULL at the end. */
void *ordered_at(const struct ordered *o, struct ordered_pos pos);
/* The position behind one that is not the end. */
struct ordered_pos ordered_next(const struct ordered *o,
                                struct ordered_pos pos);
/* The last element; NULL when there is none. */
void *ordered_last(const struct ordered *o);
/* The element with `n` others before it, n < count. */
void *ordered_nth(const struct ordered *o, size_t n);
/* How many elements lie before a position. Looks only at the chunks. */
size_t ordered_rank(const struct ordered *o, struct ordered_pos pos);

/* Puts an element, not NULL, before what is at `pos`. */
void ordered_insert(struct ordered *o, struct ordered_pos pos, void *element);
/* Removes what is at `pos`. */
void ordered_remove(struct ordered *o, struct ordered_pos pos);
/* Frees the chunks, not the elements. */
void ordered_close(struct ordered *o);

#endif
