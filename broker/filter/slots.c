#include "broker/filter/slots.h"

#include "base/mem.h"

#include <assert.h>

#define BITS_MIN      4u
#define BITS_MAX      32u
#define MOVE_PER_STEP 32u /* slots per change: done before the next resize */

/* ---- one table */

static struct slot_table table_open(unsigned bits)
{
    assert(bits >= BITS_MIN && bits <= BITS_MAX);
    size_t count = (size_t)1 << bits;
    return (struct slot_table){
        .slots = mem_zalloc(count, sizeof(struct slot)),
        .mask = count - 1,
        .shift = 32 - bits,
    };
}

static unsigned table_bits(const struct slot_table *t)
{
    return 32 - t->shift;
}

static void table_insert(struct slot_table *t, struct slot slot)
{
    size_t i = slot.tag >> t->shift;
    while (t->slots[i].ref != 0) {
        i = (i + 1) & t->mask;
    }
    t->slots[i] = slot;
}

/* Frees slot `i` and moves up what would not be found behind the gap. */
static void table_remove_at(struct slot_table *t, size_t i)
{
    for (size_t j = (i + 1) & t->mask; t->slots[j].ref != 0;
         j = (j + 1) & t->mask) {
        size_t home = t->slots[j].tag >> t->shift;
        if (((j - home) & t->mask) >= ((j - i) & t->mask)) {
            t->slots[i] = t->slots[j];
            i = j;
        }
    }
    t->slots[i] = (struct slot){0};
}

/* ---- moving from the old table to the new */

/* Moves at least `count` slots, and on to the end of a run of used ones: no
 * slot behind that point then has its home before it. */
static void move_some(struct filter_slots *s, size_t count)
{
    struct slot_table *old = &s->old;
    size_t goal = s->done + count;
    for (;;) {
        struct slot *slot = &old->slots[(s->from + s->done) & old->mask];
        if (slot->ref != 0) {
            table_insert(&s->now, *slot);
            *slot = (struct slot){0};
        } else if (s->done > old->mask) {
            break;
        } else if (s->done >= goal) {
            return;
        }
        s->done++;
    }
    mem_free(old->slots);
    *old = (struct slot_table){0};
}

static void resize(struct filter_slots *s, unsigned bits)
{
    if (s->old.slots != NULL) {
        move_some(s, s->old.mask + 1);
    }
    s->old = s->now;
    s->now = table_open(bits);
    s->from = 0;
    s->done = 0;
    while (s->old.slots[s->from].ref != 0) {
        s->from++; /* begin behind a run that may wrap around */
    }
}

static void step(struct filter_slots *s)
{
    if (s->old.slots != NULL) {
        move_some(s, MOVE_PER_STEP);
    }
}

/* ---- both */

void filter_slots_open(struct filter_slots *s)
{
    *s = (struct filter_slots){.now = table_open(BITS_MIN)};
}

void filter_slots_close(struct filter_slots *s)
{
    mem_free(s->now.slots);
    mem_free(s->old.slots);
    *s = (struct filter_slots){0};
}

void filter_slots_add(struct filter_slots *s, uint32_t tag, uint32_t ref)
{
    assert(ref != 0);
    if ((s->used + 1) * 2 > s->now.mask + 1) {
        resize(s, table_bits(&s->now) + 1);
    }
    step(s);
    struct slot slot = {.tag = tag, .ref = ref};
    bool moved = filter_slots_table(s, tag) == &s->now;
    table_insert(moved ? &s->now : &s->old, slot);
    s->used++;
}

void filter_slots_remove(struct filter_slots *s, uint32_t tag, uint32_t ref)
{
    struct slot_cursor c = filter_slots_home(s, tag);
    uint32_t found = slot_cursor_seek(&c, tag);
    while (found != ref) {
        assert(found != 0);
        found = slot_cursor_next(&c, tag);
    }
    table_remove_at(c.table == &s->now ? &s->now : &s->old, c.at);
    s->used--;
    unsigned bits = table_bits(&s->now);
    if (bits > BITS_MIN && s->used < (s->now.mask + 1) / 16) {
        resize(s, bits - 1);
    }
    step(s);
}
