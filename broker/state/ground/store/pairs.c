#include "broker/state/ground/store/pairs.h"

#include "base/mem.h"
#include "base/prefetch.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Moving half a block costs less than a microsecond; 10 million pairs have
 * 20,000 to 40,000 blocks, whose array is searched in the cache. */
#define BLOCK_MAX 512u
#define BLOCK_MIN 4u /* a small set is small */

/* For the search within a block, in pairs. */
#define GUESS_ERROR      12u /* block_guess() is seldom further off */
#define CACHE_LINE_PAIRS 4u
#define FIRST_STEP       8u /* away from the guess; each further one doubles */

_Static_assert(BLOCK_MAX * sizeof(struct pair) == PAGES_BLOCK,
               "a large block has pages of its own");

/* ---- positions */

/* pair_before() without branches, which a search would mispredict. */
static bool is_before(struct pair a, struct pair b)
{
    __extension__ typedef unsigned __int128 wide;
    return ((wide)a.high << 64 | a.low) < ((wide)b.high << 64 | b.low);
}

/* How many blocks begin at or before p. */
static size_t blocks_upto(const struct pairs *s, struct pair p)
{
    size_t low = 0;
    size_t high = s->block_count;
    if (high > 0 && !pair_before(p, s->blocks[high - 1].first)) {
        return high; /* mostly they are added in order */
    }
    if (s->hint + 1 < high && !is_before(p, s->blocks[s->hint].first) &&
        is_before(p, s->blocks[s->hint + 1].first)) {
        return s->hint + 1;
    }
    /* The last block begins after p, so the result is below `high`. */
    for (size_t left = high; left > 1; left -= left / 2) {
        size_t middle = low + left / 2;
        low = is_before(p, s->blocks[middle - 1].first) ? low : middle;
    }
    return low;
}

/* Where p would be in a block whose pairs are spread evenly, as hashes and ids
 * are. p is not before the block's first pair. */
static uint32_t block_guess(const struct pairs *s, size_t block, struct pair p)
{
    const struct pairs_block *b = &s->blocks[block];
    const struct pair end =
        block + 1 < s->block_count ? b[1].first : *pairs_last(s);
    if (!pair_before(p, end)) {
        return b->len - 1;
    }
    /* Many messages can be due at the same moment. */
    double part = end.high == b->first.high
        ? (double)(p.low - b->first.low) / (double)(end.low - b->first.low)
        : (double)(p.high - b->first.high) / (double)(end.high - b->first.high);
    return (uint32_t)(part * (b->len - 1));
}

static void prefetch_around(const struct pairs_block *b, uint32_t at)
{
    for (uint32_t i = at > GUESS_ERROR ? at - GUESS_ERROR : 0;
         i <= at + GUESS_ERROR && i < b->len; i += CACHE_LINE_PAIRS) {
        prefetch_memory(&b->pairs[b->start + i]);
    }
}

void pairs_prefetch(struct pairs *s, struct pair p)
{
    size_t upto = blocks_upto(s, p);
    if (upto > 0) {
        s->hint = upto - 1;
        prefetch_around(&s->blocks[s->hint], block_guess(s, s->hint, p));
    }
}

/* How many pairs of a block are before p. The search spreads out from a guess,
 * because a block is rarely in the CPU's cache. */
static uint32_t block_before(const struct pairs *s, size_t block, struct pair p)
{
    const struct pairs_block *b = &s->blocks[block];
    if (b->len == 0 || !pair_before(b->first, p)) {
        return 0;
    }
    const struct pair *pairs = b->pairs + b->start;
    uint32_t low = 0;
    uint32_t high = b->len;
    uint32_t at = block_guess(s, block, p);
    prefetch_around(b, at);
    for (uint32_t step = FIRST_STEP; low < high; step *= 2) {
        if (pair_before(pairs[at], p)) {
            low = at + 1;
            at += step;
        } else {
            high = at;
            at = at > step ? at - step : high;
        }
        if (at < low || at >= high) {
            at = low + (high - low) / 2;
        }
    }
    return low;
}

struct pairs_pos pairs_seek(const struct pairs *s, struct pair p)
{
    size_t upto = blocks_upto(s, p);
    if (upto == 0) {
        return (struct pairs_pos){0};
    }
    const struct pairs_block *b = &s->blocks[upto - 1];
    uint32_t at = block_before(s, upto - 1, p);
    return at < b->len ? (struct pairs_pos){.block = upto - 1, .at = at}
                       : (struct pairs_pos){.block = upto};
}

const struct pair *pairs_at(const struct pairs *s, struct pairs_pos pos)
{
    if (pos.block >= s->block_count) {
        return NULL;
    }
    const struct pairs_block *b = &s->blocks[pos.block];
    return &b->pairs[b->start + pos.at];
}

struct pairs_pos pairs_next(const struct pairs *s, struct pairs_pos pos)
{
    pos.at++;
    return pos.at < s->blocks[pos.block].len
               ? pos
               : (struct pairs_pos){.block = pos.block + 1};
}

struct pairs_pos pairs_skip(const struct pairs *s, struct pairs_pos pos,
                            size_t n)
{
    for (; pos.block < s->block_count; pos.block++, pos.at = 0) {
        uint32_t left = s->blocks[pos.block].len - pos.at;
        if (n < left) {
            pos.at += (uint32_t)n;
            break;
        }
        n -= left;
    }
    return pos;
}

const struct pair *pairs_run(const struct pairs *s, struct pairs_pos *pos,
                             size_t *count)
{
    const struct pair *run = pairs_at(s, *pos);
    if (run != NULL) {
        *count = s->blocks[pos->block].len - pos->at;
        *pos = (struct pairs_pos){.block = pos->block + 1};
    }
    return run;
}

size_t pairs_between(const struct pairs *s, struct pair a, struct pair b)
{
    struct pairs_pos from = pairs_seek(s, a);
    struct pairs_pos to = pairs_seek(s, b);
    size_t n = 0;
    if (!pair_before(a, b)) {
        return 0;
    }
    for (size_t i = from.block; i < to.block; i++) {
        n += s->blocks[i].len;
    }
    return n + to.at - from.at;
}

const struct pair *pairs_first(const struct pairs *s)
{
    return pairs_at(s, (struct pairs_pos){0});
}

const struct pair *pairs_last(const struct pairs *s)
{
    if (s->block_count == 0) {
        return NULL;
    }
    const struct pairs_block *b = &s->blocks[s->block_count - 1];
    return &b->pairs[b->start + b->len - 1];
}

/* ---- blocks */

static struct pair *memory_take(struct pairs *s, uint32_t cap)
{
    return cap == BLOCK_MAX ? pages_take(&s->pages)
                            : mem_alloc(cap * sizeof(struct pair));
}

static void memory_give(struct pairs *s, const struct pairs_block *b)
{
    if (b->cap == BLOCK_MAX) {
        pages_give(&s->pages, b->pairs);
    } else {
        mem_free(b->pairs);
    }
}

static struct pairs_block *block_insert(struct pairs *s, size_t at,
                                        uint32_t cap)
{
    s->blocks = mem_grow(s->blocks, &s->block_cap, s->block_count + 1,
                         sizeof *s->blocks);
    memmove(&s->blocks[at + 1], &s->blocks[at],
            (s->block_count - at) * sizeof *s->blocks);
    s->block_count++;
    struct pairs_block *b = &s->blocks[at];
    *b = (struct pairs_block){.cap = cap};
    b->pairs = memory_take(s, cap);
    return b;
}

static void block_remove(struct pairs *s, size_t at)
{
    memory_give(s, &s->blocks[at]);
    s->block_count--;
    memmove(&s->blocks[at], &s->blocks[at + 1],
            (s->block_count - at) * sizeof *s->blocks);
}

/* Room for `need` pairs, all of them in front. */
static void block_reserve(struct pairs *s, struct pairs_block *b, uint32_t need)
{
    struct pairs_block old = *b;
    while (b->cap < need) {
        b->cap *= 2;
    }
    if (b->cap > old.cap) {
        b->pairs = memory_take(s, b->cap);
    }
    memmove(b->pairs, old.pairs + old.start, old.len * sizeof *b->pairs);
    b->start = 0;
    if (b->cap > old.cap) {
        memory_give(s, &old);
    }
}

/* Makes room in a full block; returns where the pair goes then. */
static struct pairs_pos split(struct pairs *s, struct pairs_pos pos)
{
    bool append = pos.block + 1 == s->block_count && pos.at == BLOCK_MAX;
    struct pairs_block *back = block_insert(s, pos.block + 1, BLOCK_MAX);
    if (append) {
        return (struct pairs_pos){.block = pos.block + 1};
    }
    struct pairs_block *front = &s->blocks[pos.block];
    front->len = BLOCK_MAX / 2;
    back->len = BLOCK_MAX - BLOCK_MAX / 2;
    /* Both halves get room at each end, so that a change moves few pairs. */
    front->start = back->start = BLOCK_MAX / 4;
    memcpy(back->pairs + back->start, front->pairs + front->len,
           back->len * sizeof *back->pairs);
    memmove(front->pairs + front->start, front->pairs,
            front->len * sizeof *front->pairs);
    back->first = back->pairs[back->start];
    if (pos.at > front->len) {
        pos.block++;
        pos.at -= front->len;
    }
    return pos;
}

/* Joins a block with the one behind it if both fit into half of one, so that
 * the next one added does not split it again. */
static void join(struct pairs *s, size_t at)
{
    if (at + 1 >= s->block_count) {
        return;
    }
    struct pairs_block *front = &s->blocks[at];
    const struct pairs_block *back = &s->blocks[at + 1];
    uint32_t len = front->len + back->len;
    if (len > BLOCK_MAX / 2) {
        return;
    }
    block_reserve(s, front, len);
    memcpy(front->pairs + front->len, back->pairs + back->start,
           back->len * sizeof *back->pairs);
    front->len = len;
    block_remove(s, at + 1);
}

/* ---- changes */

void pairs_add(struct pairs *s, struct pair p)
{
    if (s->block_count == 0) {
        (void)block_insert(s, 0, BLOCK_MIN);
    }
    size_t upto = blocks_upto(s, p);
    struct pairs_pos pos = {.block = upto == 0 ? 0 : upto - 1};
    pos.at = block_before(s, pos.block, p);
    if (s->blocks[pos.block].len == BLOCK_MAX) {
        pos = split(s, pos);
    }
    struct pairs_block *b = &s->blocks[pos.block];
    assert(pos.at == b->len || pair_before(p, b->pairs[b->start + pos.at]));
    if (b->start > 0 && pos.at < b->len / 2) {
        struct pair *front = b->pairs + --b->start;
        memmove(front, front + 1, pos.at * sizeof *front);
    } else {
        if (b->start + b->len == b->cap) {
            block_reserve(s, b, b->len + 1);
        }
        struct pair *to = b->pairs + b->start + pos.at;
        memmove(to + 1, to, (b->len - pos.at) * sizeof *to);
    }
    b->pairs[b->start + pos.at] = p;
    b->len++;
    b->first = b->pairs[b->start];
    s->count++;
}

static int compare(const void *a, const void *b)
{
    const struct pair *x = a;
    const struct pair *y = b;
    return pair_before(*x, *y) ? -1 : pair_before(*y, *x);
}

void pairs_add_all(struct pairs *s, struct pair *pairs, size_t n)
{
    bool ordered = true;
    for (size_t i = 1; i < n && ordered; i++) {
        ordered = pair_before(pairs[i - 1], pairs[i]);
    }
    if (!ordered) {
        qsort(pairs, n, sizeof *pairs, compare);
    }
    for (size_t i = 0; i < n; i++) {
        pairs_add(s, pairs[i]);
    }
}

void pairs_set_low(struct pairs *s, struct pairs_pos pos, uint64_t low)
{
    struct pairs_block *b = &s->blocks[pos.block];
    b->pairs[b->start + pos.at].low = low;
    b->first = b->pairs[b->start];
}

bool pairs_remove(struct pairs *s, struct pair p)
{
    struct pairs_pos pos = pairs_seek(s, p);
    const struct pair *found = pairs_at(s, pos);
    if (found == NULL || pair_before(p, *found)) {
        return false;
    }
    struct pairs_block *b = &s->blocks[pos.block];
    b->len--;
    s->count--;
    if (b->len == 0) {
        block_remove(s, pos.block);
        return true;
    }
    if (pos.at <= b->len / 2) {
        struct pair *front = b->pairs + b->start++;
        memmove(front + 1, front, pos.at * sizeof *front);
    } else {
        struct pair *at = b->pairs + b->start + pos.at;
        memmove(at, at + 1, (b->len - pos.at) * sizeof *at);
    }
    b->first = b->pairs[b->start];
    join(s, pos.block);
    if (pos.block > 0) {
        join(s, pos.block - 1);
    }
    return true;
}

void pairs_close(struct pairs *s)
{
    for (size_t i = 0; i < s->block_count; i++) {
        if (s->blocks[i].cap < BLOCK_MAX) {
            mem_free(s->blocks[i].pairs);
        }
    }
    mem_free(s->blocks);
    pages_close(&s->pages);
    *s = (struct pairs){0};
}
