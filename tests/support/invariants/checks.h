/* The parts of state_violation(). Each returns the first invariant that is
 * broken, or NULL. */
#ifndef TESTS_SUPPORT_INVARIANTS_CHECKS_H
#define TESTS_SUPPORT_INVARIANTS_CHECKS_H

#include "broker/state/ground/store/ordered.h"
#include "tests/support/state_invariants.h"

struct delayed;
struct group;

#define TEXT_OF(x)   #x
#define LINE_TEXT(x) TEXT_OF(x)

/* Returns the condition and its place unless it holds. */
#define EXPECT(condition)                                                      \
    do {                                                                       \
        if (!(condition)) {                                                    \
            return __FILE__ ":" LINE_TEXT(__LINE__) ": " #condition;           \
        }                                                                      \
    } while (0)

/* Returns what another check has found, if anything. */
#define CHECK(call)                                                            \
    do {                                                                       \
        const char *found = (call);                                            \
        if (found != NULL) {                                                   \
            return found;                                                      \
        }                                                                      \
    } while (0)

#define ORDERED_FOREACH(pos, set)                                              \
    for (struct ordered_pos(pos) = ordered_first();                            \
         ordered_at((set), (pos)) != NULL; (pos) = ordered_next((set), (pos)))

const char *keys_violation(const struct group *g);
const char *idle_consumer_violation(const struct group *g);
const char *counts_violation(const struct machine *m);
const char *holdings_violation(struct machine *m);
const char *routing_violation(const struct machine *m);
const char *timeouts_violation(struct delayed *d);
const char *lanes_violation(struct machine *m);
const char *marks_violation(const struct machine *m);

/* See state_allow_forgery(). */
bool state_is_forged(void);

#endif
