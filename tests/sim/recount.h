/* Counts what each user holds from the objects themselves, and fails the run if
 * the holdings differ. */
#ifndef TESTS_SIM_RECOUNT_H
#define TESTS_SIM_RECOUNT_H

#include <stdint.h>

struct machine;

/* Returns machine_hash(). */
uint64_t recount_and_hash(struct machine *m);

#endif
