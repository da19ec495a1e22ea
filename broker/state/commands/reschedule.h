/* Compares a named delayed message with the stored one that it replaces, so
 * that repeating a request neither skips a firing nor adds one. Applies from
 * machine level 3 on. Pure. */
#ifndef BROKER_STATE_COMMANDS_RESCHEDULE_H
#define BROKER_STATE_COMMANDS_RESCHEDULE_H

#include "base/time/calendar.h"
#include "broker/state/ground/command.h"
#include "broker/state/ground/delayed.h"

/* Is the stored due time the next one of the new schedule, or one of its past
 * times that has not fired yet? The new message then keeps that due time. False
 * for a delay from now, which restarts a time-out. `first_ms` is the due time
 * that the new message would have by itself. */
bool reschedule_continues(const struct delayed_view *stored,
                          const struct command_publish *p,
                          struct calendar calendar, uint64_t first_ms,
                          uint64_t now_ms);
/* Do both have the same message and repetition? The new one then keeps the
 * number of remaining firings. */
bool reschedule_has_same_content(const struct delayed_view *stored,
                                 const struct delayed_view *v);
/* The same, and there is nothing else to update: not the publisher, the rules
 * of the time zone, or an expiry that counts from publishing. */
bool reschedule_is_identical(const struct delayed_view *stored,
                             const struct delayed_view *v);

#endif
