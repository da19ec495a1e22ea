/* A bounded table of things that other threads know by number. A number is
 * never used twice in the life of the process, in no table: an old one finds
 * nothing, so that answering twice, too late, or to the wrong table is
 * harmless. Each thing has a state; whoever moves it on has the thing.
 *
 * Lock-free. Owner: any thread. Limits: SLOTS_MAX things. */
#ifndef PLUGINS_SLOTS_H
#define PLUGINS_SLOTS_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SLOTS_MAX 8192u

struct slots {
    struct slot {
        _Atomic uint64_t word; /* generation << 8 | state; 0: free */
        void *value;
    } * v;
    _Atomic uint32_t next; /* where the search for a free one begins */
};

void slots_init(struct slots *s);
void slots_close(struct slots *s);

/* Puts `value` in, in `state` (1 to 254). Its number, or 0 when the table is
 * (nearly) full. */
uint64_t slots_add(struct slots *s, void *value, uint8_t state);
/* The thing's value if it was in state `from` and is in `to` now, else NULL.
 * `to` 0 takes it out. */
void *slots_move(struct slots *s, uint64_t number, uint8_t from, uint8_t to);
/* 0: no such thing. */
uint8_t slots_state(const struct slots *s, uint64_t number);
/* Whatever there is, by place (0 to SLOTS_MAX - 1): a number, or 0. */
uint64_t slots_at(const struct slots *s, size_t place);

#endif
