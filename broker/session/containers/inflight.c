#include "broker/session/containers/inflight.h"

#include "base/mem.h"
#include "broker/mqtt/message.h"

#include <assert.h>
#include <stdbool.h>

#define CAP_MIN 8u
/* An empty table with more slots than this is freed. */
#define CAP_KEPT 64u

static struct inflight_entry *free_slot(const struct inflight *t, uint16_t id)
{
    uint32_t mask = t->cap - 1;
    uint32_t i = id & mask;
    while (t->slots[i].id != 0) {
        assert(t->slots[i].id != id);
        i = (i + 1) & mask;
    }
    return &t->slots[i];
}

static bool is_displaced(const struct inflight *t,
                         const struct inflight_entry *e)
{
    return (uint32_t)(e - t->slots) != (e->id & (t->cap - 1));
}

static void grow(struct inflight *t)
{
    struct inflight old = *t;
    t->cap = old.cap == 0 ? CAP_MIN << old.shift : old.cap * 2;
    t->grew = old.cap != 0;
    t->slots = mem_alloc(t->cap * sizeof(*t->slots));
#pragma GCC unroll 8
    for (size_t i = 0; i < t->cap; i++) {
        t->slots[i].id = 0;
    }
    t->displaced = 0;
    for (uint32_t i = 0; i < old.cap; i++) {
        if (old.slots[i].id != 0) {
            struct inflight_entry *e = free_slot(t, old.slots[i].id);
            *e = old.slots[i];
            t->displaced += is_displaced(t, e);
        }
    }
    mem_free(old.slots);
}

struct inflight_entry *inflight_add_slow(struct inflight *t, uint16_t id)
{
    assert(id != 0);
    if (t->count + t->count / 4 >= t->cap) {
        grow(t);
    }
    struct inflight_entry *e = free_slot(t, id);
    *e = (struct inflight_entry){.id = id};
    t->count++;
    t->displaced += is_displaced(t, e);
    return e;
}

/* Entries behind the hole move up while that brings them nearer to where they
 * belong; returns where the hole is then. */
static struct inflight_entry *close_hole(struct inflight *t, uint32_t hole)
{
    uint32_t mask = t->cap - 1;
    for (uint32_t i = (hole + 1) & mask; t->slots[i].id != 0;
         i = (i + 1) & mask) {
        uint32_t home = t->slots[i].id & mask;
        if (((i - home) & mask) >= ((i - hole) & mask)) {
            t->slots[hole] = t->slots[i];
            t->displaced -= home == hole ? 1 : 0;
            hole = i;
        }
    }
    return &t->slots[hole];
}

/* Frees an empty table. A client that receives in bursts gets one of the same
 * size next, or of half the size if this one did not have to grow. */
static __attribute__((noinline)) void release(struct inflight *t)
{
    int shift = __builtin_ctz(t->cap / CAP_MIN) - (t->grew ? 0 : 1);
    inflight_close(t);
    t->shift = (uint8_t)shift;
}

void inflight_remove_slow(struct inflight *t, struct inflight_entry *e)
{
    assert(t->count > 0 && e->id != 0);
    t->count--;
    if (t->displaced > 0) {
        t->displaced -= is_displaced(t, e) ? 1 : 0;
        e = close_hole(t, (uint32_t)(e - t->slots));
    }
    e->id = 0;
    if (t->count == 0 && t->cap > CAP_KEPT) {
        release(t);
    }
}

struct inflight_entry *inflight_next(const struct inflight *t, uint32_t *cursor)
{
    while (*cursor < t->cap) {
        struct inflight_entry *e = &t->slots[(*cursor)++];
        if (e->id != 0) {
            return e;
        }
    }
    return NULL;
}

void inflight_close(struct inflight *t)
{
    mem_free(t->slots);
    *t = (struct inflight){0};
}

struct inflight_shared *shared_create(struct message *m, uint64_t group,
                                      uint64_t entry)
{
    struct inflight_shared *sh = mem_alloc(sizeof(*sh));
    *sh = (struct inflight_shared){
        .message = message_ref(m), .group = group, .entry = entry};
    return sh;
}

void shared_free(struct inflight_shared *sh)
{
    message_unref(sh->message);
    mem_free(sh);
}
