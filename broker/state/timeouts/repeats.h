/* Duplicate payments that leave a time-out pending, because its name was used
 * again. That is right for a repeated webhook, and wrong for a program that
 * gives two payments one key. So the answer and an alarm report it.
 * Neither stored nor replicated. Owner: the machine's thread. */
#ifndef BROKER_STATE_TIMEOUTS_REPEATS_H
#define BROKER_STATE_TIMEOUTS_REPEATS_H

#include "base/units.h"
#include "broker/state/timeouts/timeout_names.h"

#define TIMEOUT_REPEAT_KEEP_MS UNITS_DAY_MS

/* Call for each duplicate. Returns the state for its answer: TIMEOUT_PENDING
 * for such a payment, the state of a named schedule's time-out, or
 * TIMEOUT_NONE. `now_ms` is cluster time. */
enum timeout_state timeout_repeat_note(struct machine *m,
                                       const struct command_publish *p,
                                       uint64_t now_ms);
/* The latest such name, which is valid until the next command. False if there
 * was none within TIMEOUT_REPEAT_KEEP_MS. */
bool timeout_repeat_latest(const struct machine *m, uint64_t now_ms,
                           struct bytes *name);

#endif
