#include "broker/state/ground/store/ordered.h"

#include "base/mem.h"

#include <assert.h>
#include <stdint.h>
#include <string.h>

/* Small enough that moving half of one costs little, large enough that the
 * array of chunks stays short: 10 million elements have 80,000 chunks. */
#define CHUNK_MAX 126u

#define CHUNK_MIN 2U

/* No chunk is empty. Its array has `cap` places, so that a small set is small.
 * An empty set that has had elements keeps a spare one of CHUNK_MIN places in
 * chunks[0], because a queue's only job comes and goes with each message. */
struct ordered_chunk {
    uint32_t len;
    uint32_t cap;
    void *elements[];
};

static size_t chunk_size(uint32_t cap)
{
    return sizeof(struct ordered_chunk) + cap * sizeof(void *);
}

/* ---- positions */

struct ordered_pos ordered_first(void)
{
    return (struct ordered_pos){0};
}

struct ordered_pos ordered_end(const struct ordered *o)
{
    return (struct ordered_pos){.chunk = o->chunk_count};
}

void *ordered_at(const struct ordered *o, struct ordered_pos pos)
{
    if (pos.chunk >= o->chunk_count) {
        return NULL;
    }
    return o->chunks[pos.chunk]->elements[pos.at];
}

/* The same place, but not behind the last element of a chunk. */
static struct ordered_pos normal(const struct ordered *o,
                                 struct ordered_pos pos)
{
    if (pos.chunk < o->chunk_count && pos.at == o->chunks[pos.chunk]->len) {
        return (struct ordered_pos){.chunk = pos.chunk + 1};
    }
    return pos;
}

struct ordered_pos ordered_next(const struct ordered *o, struct ordered_pos pos)
{
    pos.at++;
    return normal(o, pos);
}

/* The first chunk whose last element is not before the key. */
static size_t chunk_seek(const struct ordered *o, ordered_before_fn *before,
                         const void *key)
{
    size_t low = 0;
    size_t high = o->chunk_count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        const struct ordered_chunk *c = o->chunks[middle];
        if (before(c->elements[c->len - 1], key)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct ordered_pos ordered_find(const struct ordered *o,
                                ordered_before_fn *before, const void *key,
                                const void *element)
{
    struct ordered_pos pos = {.chunk = chunk_seek(o, before, key)};
    assert(pos.chunk < o->chunk_count);
    const struct ordered_chunk *c = o->chunks[pos.chunk];
    while (c->elements[pos.at] != element) {
        pos.at++;
        assert(pos.at < c->len);
    }
    return pos;
}

struct ordered_pos ordered_seek(const struct ordered *o,
                                ordered_before_fn *before, const void *key)
{
    struct ordered_pos pos = {.chunk = chunk_seek(o, before, key)};
    if (pos.chunk == o->chunk_count) {
        return pos;
    }
    const struct ordered_chunk *c = o->chunks[pos.chunk];
    size_t end = c->len - 1u;
    while (pos.at < end) {
        size_t middle = pos.at + (end - pos.at) / 2;
        if (before(c->elements[middle], key)) {
            pos.at = middle + 1;
        } else {
            end = middle;
        }
    }
    return pos;
}

void *ordered_last(const struct ordered *o)
{
    if (o->chunk_count == 0) {
        return NULL;
    }
    const struct ordered_chunk *c = o->chunks[o->chunk_count - 1];
    return c->elements[c->len - 1];
}

void *ordered_nth(const struct ordered *o, size_t n)
{
    assert(n < o->count);
    size_t chunk = 0;
    while (n >= o->chunks[chunk]->len) {
        n -= o->chunks[chunk]->len;
        chunk++;
    }
    return o->chunks[chunk]->elements[n];
}

size_t ordered_rank(const struct ordered *o, struct ordered_pos pos)
{
    size_t rank = pos.at;
    for (size_t chunk = 0; chunk < pos.chunk; chunk++) {
        rank += o->chunks[chunk]->len;
    }
    return rank;
}

/* ---- changes */

static struct ordered_chunk *chunk_insert(struct ordered *o, size_t at,
                                          uint32_t cap)
{
    o->chunks = mem_grow(o->chunks, &o->chunk_cap, o->chunk_count + 1,
                         sizeof(struct ordered_chunk *));
    memmove(&o->chunks[at + 1], &o->chunks[at],
            (o->chunk_count - at) * sizeof(struct ordered_chunk *));
    o->chunk_count++;
    struct ordered_chunk *c = mem_alloc(chunk_size(cap));
    c->len = 0;
    c->cap = cap;
    o->chunks[at] = c;
    return c;
}

static void chunk_resize(struct ordered *o, size_t at, uint32_t cap)
{
    if (o->chunks[at]->cap != cap) {
        o->chunks[at] = mem_realloc(o->chunks[at], chunk_size(cap));
        o->chunks[at]->cap = cap;
    }
}

static void chunk_remove(struct ordered *o, size_t at)
{
    if (o->chunk_count == 1) {
        chunk_resize(o, 0, CHUNK_MIN);
        o->chunk_count = 0;
        return;
    }
    mem_free(o->chunks[at]);
    o->chunk_count--;
    memmove(&o->chunks[at], &o->chunks[at + 1],
            (o->chunk_count - at) * sizeof(struct ordered_chunk *));
}

/* Makes room in a full chunk at pos, returns where the element goes then. */
static struct ordered_pos split(struct ordered *o, struct ordered_pos pos)
{
    bool append = pos.chunk + 1 == o->chunk_count && pos.at == CHUNK_MAX;
    struct ordered_chunk *back = chunk_insert(o, pos.chunk + 1, CHUNK_MAX);
    if (append) {
        return (struct ordered_pos){.chunk = pos.chunk + 1};
    }
    struct ordered_chunk *front = o->chunks[pos.chunk];
    front->len = CHUNK_MAX / 2;
    back->len = CHUNK_MAX - CHUNK_MAX / 2;
    memcpy(back->elements, &front->elements[front->len],
           back->len * sizeof(void *));
    if (pos.at > front->len) {
        pos.chunk++;
        pos.at -= front->len;
    }
    return pos;
}

static void chunk_grow(struct ordered *o, size_t at)
{
    uint32_t doubled = o->chunks[at]->cap * 2;
    chunk_resize(o, at, doubled < CHUNK_MAX ? doubled : CHUNK_MAX);
}

void ordered_insert(struct ordered *o, struct ordered_pos pos, void *element)
{
    assert(element != NULL);
    if (pos.chunk == o->chunk_count) {
        if (o->chunks == NULL) {
            (void)chunk_insert(o, 0, CHUNK_MIN);
        } else if (o->chunk_count == 0) {
            o->chunk_count = 1; /* the spare one */
        }
        pos.chunk = o->chunk_count - 1;
        pos.at = o->chunks[pos.chunk]->len;
    }
    if (o->chunks[pos.chunk]->len == CHUNK_MAX) {
        pos = split(o, pos);
    }
    if (o->chunks[pos.chunk]->len == o->chunks[pos.chunk]->cap) {
        chunk_grow(o, pos.chunk);
    }
    struct ordered_chunk *c = o->chunks[pos.chunk];
    if (pos.at < c->len) {
        memmove(&c->elements[pos.at + 1], &c->elements[pos.at],
                (c->len - pos.at) * sizeof(void *));
    }
    c->elements[pos.at] = element;
    c->len++;
    o->count++;
}

/* Joins a chunk with the one behind it if both fit into half of one, so that
 * the next insert does not split it again. */
static void join(struct ordered *o, size_t at)
{
    if (at + 1 >= o->chunk_count) {
        return;
    }
    struct ordered_chunk *front = o->chunks[at];
    struct ordered_chunk *back = o->chunks[at + 1];
    if (front->len + back->len > CHUNK_MAX / 2) {
        return;
    }
    while (front->cap < front->len + back->len) {
        chunk_grow(o, at);
        front = o->chunks[at];
    }
    memcpy(&front->elements[front->len], back->elements,
           back->len * sizeof(void *));
    front->len += back->len;
    chunk_remove(o, at + 1);
}

void ordered_remove(struct ordered *o, struct ordered_pos pos)
{
    assert(pos.chunk < o->chunk_count);
    struct ordered_chunk *c = o->chunks[pos.chunk];
    assert(pos.at < c->len);
    c->len--;
    o->count--;
    if (c->len == 0) {
        chunk_remove(o, pos.chunk);
        return;
    }
    memmove(&c->elements[pos.at], &c->elements[pos.at + 1],
            (c->len - pos.at) * sizeof(void *));
    join(o, pos.chunk);
    if (pos.chunk > 0) {
        join(o, pos.chunk - 1);
    }
}

void ordered_close(struct ordered *o)
{
    bool has_spare = o->chunks != NULL && o->chunk_count == 0;
    for (size_t i = 0; i < o->chunk_count + has_spare; i++) {
        mem_free(o->chunks[i]);
    }
    mem_free(o->chunks);
    *o = (struct ordered){0};
}
