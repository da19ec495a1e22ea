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
#include <string.h>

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

/* The index of the last entry with which fixture_open() founds a cluster. */
#define FOUNDING_INDEX_LAST 12U

/* Call this before an entry is applied. */
static inline void fixture_next_entry(struct machine_at *at)
{
    /* Criterion's copy of these options is not aligned. */
    struct criterion_test_extra_data options;
    memcpy(&options, (const void *)criterion_current_test->data,
           sizeof options);
    bool rises = options.description != NULL;
    at->index++;
    if (is_current_run()) {
        at->level = MACHINE_LEVEL_MAX;
    } else if (!rises && at->index > FOUNDING_INDEX_LAST &&
               at->level < SERVING_LEVEL) {
        at->level = SERVING_LEVEL;
    }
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
