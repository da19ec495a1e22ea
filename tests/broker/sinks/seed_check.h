/* An assertion for seeded tests, which names `world.seed` if it fails. */
#ifndef TESTS_BROKER_SINKS_SEED_CHECK_H
#define TESTS_BROKER_SINKS_SEED_CHECK_H

#include <criterion/criterion.h>

#define CHECK(condition)                                                       \
    do {                                                                       \
        if (!(condition)) {                                                    \
            cr_assert_fail("seed %llu: %s", (unsigned long long)world.seed,    \
                           #condition);                                        \
        }                                                                      \
    } while (0)

#endif
