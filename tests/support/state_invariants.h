/* Recounts the state's derived counters from its objects. This is too slow for
 * apply, where a failed assertion would also stop every node. The state
 * machine's unit tests and the simulator call it between entries. */
#ifndef TESTS_SUPPORT_STATE_INVARIANTS_H
#define TESTS_SUPPORT_STATE_INVARIANTS_H

struct machine;

/* Describes the first broken invariant; NULL if all hold. */
const char *state_violation(struct machine *m);

#endif
