/* Checks the state's invariants whenever replicas are compared. */
#ifndef TESTS_SIM_RECOUNT_H
#define TESTS_SIM_RECOUNT_H

#include <stdint.h>

struct machine;

/* Returns machine_hash(). */
uint64_t recount_and_hash(struct machine *m);

#endif
