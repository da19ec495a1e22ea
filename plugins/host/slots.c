#include "plugins/host/slots.h"

#include "base/mem.h"

#include <assert.h>
#include <sched.h>

#define STATE_CLAIMED 255u /* being filled in */
#define TRIES         64u

_Static_assert((SLOTS_MAX & (SLOTS_MAX - 1)) == 0, "a power of two");
_Static_assert(SLOTS_MAX <= 1u << 16, "a place fits into a number");

/* A number is generation << 16 | place. 2^48 generations last longer than any
 * process. */
static _Atomic uint64_t last_generation;

void slots_init(struct slots *s)
{
    s->v = mem_zalloc(SLOTS_MAX, sizeof *s->v);
    atomic_init(&s->next, 0);
}

void slots_close(struct slots *s)
{
    mem_free(s->v);
    s->v = NULL;
}

static struct slot *slot_of(const struct slots *s, uint64_t number)
{
    return &s->v[number & (SLOTS_MAX - 1)];
}

static uint64_t word_of(uint64_t number, uint8_t state)
{
    return number >> 16 << 8 | state;
}

uint64_t slots_add(struct slots *s, void *value, uint8_t state)
{
    assert(state > 0 && state < STATE_CLAIMED && value != NULL);
    for (unsigned i = 0; i < TRIES; i++) {
        uint32_t place =
            atomic_fetch_add_explicit(&s->next, 1, memory_order_relaxed) &
            (SLOTS_MAX - 1);
        struct slot *slot = &s->v[place];
        uint64_t is_free = 0;
        if (!atomic_compare_exchange_strong(&slot->word, &is_free,
                                            STATE_CLAIMED)) {
            continue;
        }
        uint64_t generation = atomic_fetch_add(&last_generation, 1) + 1;
        slot->value = value;
        atomic_store(&slot->word, generation << 8 | state);
        return generation << 16 | place;
    }
    return 0;
}

void *slots_move(struct slots *s, uint64_t number, uint8_t from, uint8_t to)
{
    struct slot *slot = slot_of(s, number);
    uint64_t claimed = word_of(number, STATE_CLAIMED);
    uint64_t expected = word_of(number, from);
    if (number == 0 || from == 0) {
        return NULL;
    }
    while (!atomic_compare_exchange_strong(&slot->word, &expected, claimed)) {
        if (expected != claimed) {
            return NULL;
        }
        /* Another thread is moving it, between two lines. */
        (void)sched_yield();
        expected = word_of(number, from);
    }
    /* Read while nobody else can take it out and give the slot away. */
    void *value = slot->value;
    atomic_store(&slot->word, to == 0 ? 0 : word_of(number, to));
    return value;
}

uint8_t slots_state(const struct slots *s, uint64_t number)
{
    uint64_t word = atomic_load(&slot_of(s, number)->word);
    return number != 0 && word >> 8 == number >> 16 ? (uint8_t)word : 0;
}

uint64_t slots_at(const struct slots *s, size_t place)
{
    assert(place < SLOTS_MAX);
    uint64_t word = atomic_load(&s->v[place].word);
    return word >> 8 == 0 ? 0 : word >> 8 << 16 | place;
}
