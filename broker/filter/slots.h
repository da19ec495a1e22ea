/* The filter index's hash table: open addressing over 8-byte slots {tag,
 * record}, at most half full. A slot's home is the upper bits of its tag, so
 * that resizing and removing read slots in order and never a record.
 *
 * The table grows and shrinks a few slots per change: while it does, every tag
 * is in exactly one of two tables, told by how far the move has come.
 *
 *   old  [ moved ......... | not yet ................ ]
 *        from              from + done    (wraps around)
 *
 * Private to the filter index. Owner: the index's thread. Limit: 2^31. */
#ifndef BROKER_MQTT_FILTER_SLOTS_H
#define BROKER_MQTT_FILTER_SLOTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct slot {
    uint32_t tag;
    uint32_t ref; /* 0: free */
};

struct slot_table {
    struct slot *slots;
    size_t mask;    /* number of slots - 1 */
    unsigned shift; /* tag >> shift = home */
};

struct filter_slots {
    struct slot_table now;
    struct slot_table old; /* slots NULL: no move under way */
    size_t from;
    size_t done;
    size_t used;
};

void filter_slots_open(struct filter_slots *s);
void filter_slots_close(struct filter_slots *s);
void filter_slots_add(struct filter_slots *s, uint32_t tag, uint32_t ref);
/* The pair is in the table. */
void filter_slots_remove(struct filter_slots *s, uint32_t tag, uint32_t ref);

/* Walks the records under one tag. */
struct slot_cursor {
    const struct slot_table *table;
    size_t at;
};

static inline const struct slot_table *
filter_slots_table(const struct filter_slots *s, uint32_t tag)
{
    if (s->old.slots == NULL) {
        return &s->now;
    }
    size_t home = tag >> s->old.shift;
    return ((home - s->from) & s->old.mask) < s->done ? &s->now : &s->old;
}

static inline struct slot_cursor filter_slots_home(const struct filter_slots *s,
                                                   uint32_t tag)
{
    const struct slot_table *t = filter_slots_table(s, tag);
    return (struct slot_cursor){.table = t, .at = tag >> t->shift};
}

/* The first record at or behind the cursor, which then points to it; or 0. */
static inline uint32_t slot_cursor_seek(struct slot_cursor *c, uint32_t tag)
{
    const struct slot_table *t = c->table;
    size_t i = c->at;
    while (t->slots[i].ref != 0 && t->slots[i].tag != tag) {
        i = (i + 1) & t->mask;
    }
    c->at = i;
    return t->slots[i].ref;
}

/* Steps over the record that the cursor points to, then seeks. */
static inline uint32_t slot_cursor_next(struct slot_cursor *c, uint32_t tag)
{
    c->at = (c->at + 1) & c->table->mask;
    return slot_cursor_seek(c, tag);
}

#endif
