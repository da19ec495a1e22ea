/* What other commands need to know of CLOCK. Owner: the machine's thread. */
#ifndef BROKER_STATE_COMMANDS_CLOCK_H
#define BROKER_STATE_COMMANDS_CLOCK_H

#include "broker/state/ground/delayed.h"

struct machine;

/* By how many milliseconds a sweep will still bring this message forward. */
int64_t clock_pending_step(const struct machine *m,
                           const struct delayed_view *v);

#endif
