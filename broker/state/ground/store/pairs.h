/* An ordered set of pairs of 64-bit numbers, in blocks of some hundred pairs:
 * 16 bytes a pair when they are added in order, about 23 when by chance. Added
 * to at its end and taken from at its front for next to nothing, searched in
 * O(log n).
 * Owner: the containing object's thread. */
#ifndef BROKER_STATE_GROUND_STORE_PAIRS_H
#define BROKER_STATE_GROUND_STORE_PAIRS_H

#include "base/pages.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Ordered by `high`, then by `low`. */
struct pair {
    uint64_t high, low;
};
#define PAIR_LAST ((struct pair){UINT64_MAX, UINT64_MAX})

static inline bool pair_before(struct pair a, struct pair b)
{
    return a.high != b.high ? a.high < b.high : a.low < b.low;
}

/* Zero-initialised is empty and valid. */
struct pairs {
    struct pairs_block {
        struct pair first;
        struct pair *pairs;
        uint32_t start, len, cap; /* in use: pairs[start] and `len - 1` more */
    } * blocks;                   /* none is empty */
    size_t block_count;
    size_t block_cap;
    size_t count;
    size_t hint;        /* the block that a search tries first; may be stale */
    struct pages pages; /* of the large blocks */
};

/* Where a pair is; valid until the next change. */
struct pairs_pos {
    size_t block;
    uint32_t at;
};

/* Adds one that is not there. */
void pairs_add(struct pairs *s, struct pair p);
/* Adds many, in any order, for less; sorts them in place. */
void pairs_add_all(struct pairs *s, struct pair *pairs, size_t n);
/* False when it is not there. */
bool pairs_remove(struct pairs *s, struct pair p);
/* The first that is not before p. */
struct pairs_pos pairs_seek(const struct pairs *s, struct pair p);
/* Starts to load the memory that a search for p will read. */
void pairs_prefetch(struct pairs *s, struct pair p);
/* The pair at a position; NULL at the end. */
const struct pair *pairs_at(const struct pairs *s, struct pairs_pos pos);
/* The position behind one that is not the end. */
struct pairs_pos pairs_next(const struct pairs *s, struct pairs_pos pos);
/* The position `n` pairs further, or the end. Looks only at the blocks. */
struct pairs_pos pairs_skip(const struct pairs *s, struct pairs_pos pos,
                            size_t n);
/* The `count` adjacent pairs at *pos, which moves past them; NULL at the end.
 */
const struct pair *pairs_run(const struct pairs *s, struct pairs_pos *pos,
                             size_t *count);
/* Changes a pair that is the only one with its `high`. */
void pairs_set_low(struct pairs *s, struct pairs_pos pos, uint64_t low);
/* How many lie from `a` on and before `b`. Looks at the blocks, not at the
 * pairs. */
size_t pairs_between(const struct pairs *s, struct pair a, struct pair b);
/* The first and the last one; NULL when there is none. */
const struct pair *pairs_first(const struct pairs *s);
const struct pair *pairs_last(const struct pairs *s);
void pairs_close(struct pairs *s);

#endif
