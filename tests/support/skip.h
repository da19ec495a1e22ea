/* Criterion neither prints nor counts a skipped test. This prints it for
 * tests/report.py. */
#ifndef TESTS_SUPPORT_SKIP_H
#define TESTS_SUPPORT_SKIP_H

#include <criterion/criterion.h>
#include <stdio.h>

/* `reason` is a string literal. */
#define SKIP_TEST(reason)                                                      \
    do {                                                                       \
        (void)fprintf(stderr, "[SKIPPED] %s: %s\n",                            \
                      criterion_current_test->name, reason);                   \
        cr_skip_test(reason);                                                  \
    } while (0)

#endif
