/* Every test of the state machine runs twice. The first run has the feature
 * levels that the test sets, and guards clusters that are being upgraded. With
 * AVOCET_TEST_LEVEL=current, the fixture founds a new cluster at the highest
 * level, with that level's defaults, and ignores lower levels. */
#ifndef TESTS_STATE_FIXTURE_LEVEL_H
#define TESTS_STATE_FIXTURE_LEVEL_H

#include "broker/mqtt/levels.h"
#include "broker/state/machine/machine.h"

#include <criterion/criterion.h>
#include <stdlib.h>

static inline bool is_current_run(void)
{
    const char *level = getenv("AVOCET_TEST_LEVEL");
    if (level != NULL) {
        cr_assert_str_eq(level, "current", "AVOCET_TEST_LEVEL must be current");
    }
    return level != NULL;
}

/* Call this before an entry is applied. */
static inline void fixture_next_entry(struct machine_at *at)
{
    at->index++;
    if (is_current_run()) {
        at->level = MACHINE_LEVEL_MAX;
    }
}

/* In a test with the fixture `f`: does its state have this level? */
#define HAS_LEVEL(level) (machine_level(f->m[0]) >= (level))

/* Begins a test of an upgrade to `level`, or of a behaviour that ends there. */
#define ONLY_BELOW(level)                                                      \
    do {                                                                       \
        _Static_assert((level) <= MACHINE_LEVEL_MAX, "the level exists");      \
        if (is_current_run()) {                                                \
            return;                                                            \
        }                                                                      \
    } while (0)

#endif
