/* The invariants of the state machine between two commands: all derived state
 * equals a recount, and no job waits for a consumer that could take it. This is
 * too slow for apply, where a failed assertion would also stop every node.
 *
 * A program that links the library state_checks is checked after every load,
 * and after every command while its state is small; see state_checks/hooks.c.
 *
 * These functions return the first broken invariant, or NULL. They change no
 * replicated state unless one is broken. */
#ifndef TESTS_SUPPORT_STATE_INVARIANTS_H
#define TESTS_SUPPORT_STATE_INVARIANTS_H

#include <stdbool.h>
#include <stddef.h>

struct groups;
struct machine;
struct tables_view;

/* All invariants. */
const char *state_violation(struct machine *m);
/* Those that hold in any state that loads, even one from damaged rows. */
const char *state_recount_violation(struct machine *m);
/* The same two for groups without a machine. */
const char *groups_violation(struct groups *gs);
const char *groups_recount_violation(struct groups *gs);

/* Recounts the lanes from their records. `m` has just been loaded from `view`.
 * Not for a cluster of one that has replayed its log: see release_disk(). */
const char *state_disk_violation(const struct machine *m,
                                 struct tables_view *view);
/* Apply has to believe the receipts in a command, and the counters and ids in a
 * row. A program that forges those turns off the checks that rely on them. */
void state_allow_forgery(bool allowed);

/* Unless `violation` is NULL, prints it and aborts. */
void expect_no_violation(const struct machine *m, const char *violation);

/* About the number of objects that state_violation() visits. */
size_t state_size(const struct machine *m);

#endif
