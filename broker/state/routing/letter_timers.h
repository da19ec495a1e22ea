/* Replays a misaddressed delayed message as a delayed message. If it were
 * simply published, it could close an order that is paid or can still be paid.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_LETTER_TIMERS_H
#define BROKER_STATE_ROUTING_LETTER_TIMERS_H

#include "broker/state/routing/letters.h"

enum letter_timer {
    LETTER_TIMER_NONE, /* it is due and has no name: the caller publishes it */
    LETTER_TIMER_DONE, /* it is scheduled, or is obsolete */
    LETTER_TIMER_FULL, /* max_delayed_messages is reached */
    LETTER_TIMER_UNREADABLE, /* its due time is unknown, so it must not fire */
};
enum letter_timer letter_timer_set(struct machine *m,
                                   const struct letter *letter,
                                   uint64_t record_id);

struct timeout_name;
/* Call it when an unknown name is cancelled. The misaddressed messages that
 * have this name become obsolete. */
void letter_timer_cancel(struct machine *m, const struct timeout_name *name);

#endif
