/* Every test of the state machine runs twice. The first run is at the previous
 * release's level, in a cluster that was founded at the first one, unless the
 * test sets a higher level. With AVOCET_TEST_LEVEL=current, the fixture founds
 * a new cluster at the highest level, with that level's defaults. Both ignore
 * lower levels; the recorded logs guard those. */
#ifndef TESTS_STATE_FIXTURE_LEVEL_H
#define TESTS_STATE_FIXTURE_LEVEL_H

#include "broker/mqtt/levels.h"
#include "broker/state/machine/machine.h"
#include "cluster/common/levels.h"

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

/* An option of Test(), for a rise from an earlier level than the previous
 * release's. The first run then has the levels that the test sets. */
#define RISES_FROM_OLD_LEVEL .description = "rises from an old level"

/* The level of a new fixture's founding. */
static inline uint32_t founding_level_of_run(void)
{
    return is_current_run() ? MACHINE_LEVEL_MAX : 0;
}

/* The lowest level of its later entries. */
static inline uint32_t lowest_level_of_run(void)
{
    bool rises = criterion_current_test->data->description != NULL;
    return is_current_run() || rises ? founding_level_of_run() : SERVING_LEVEL;
}

/* Call this before an entry is applied. */
static inline void fixture_next_entry(struct machine_at *at, uint32_t lowest)
{
    at->index++;
    at->level = at->level > lowest ? at->level : lowest;
}

/* In a test with the fixture `f`: does its state have this level? */
#define HAS_LEVEL(level) (machine_level(f->m[0]) >= (level))

/* Begins a test of an upgrade to `level`, or of a behaviour that ends
 * at the highest level. */
#define ONLY_BELOW(level)                                                      \
    do {                                                                       \
        _Static_assert((level) <= MACHINE_LEVEL_MAX, "the level exists");      \
        if (is_current_run()) {                                                \
            return;                                                            \
        }                                                                      \
    } while (0)

#endif
