/* The common ending of every run with whole nodes: replay all dead letters,
 * drain all backlogs, and check that the counters are zero, the replicas equal
 * and the log quiet. One thread. */
#ifndef TESTS_SIM_ENDING_H
#define TESTS_SIM_ENDING_H

struct sim;
struct ending;

/* Call it after the machine's own verdict, because it replaces the machine's
 * clients and oracles. Reports a violation with sim_fail(). */
struct ending *ending_run(struct sim *s);
/* Call it after the nodes are closed. `e` may be NULL. */
void ending_destroy(struct ending *e);

#endif
