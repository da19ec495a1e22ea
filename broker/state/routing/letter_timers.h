/* Replays a misaddressed delayed message as a delayed message. If it were
 * simply published, it could close an order that is paid or can still be paid.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_LETTER_TIMERS_H
#define BROKER_STATE_ROUTING_LETTER_TIMERS_H

#include "broker/state/routing/letters.h"

enum letter_timer {
    LETTER_TIMER_NONE, /* it is due and has no name: the caller publishes it */
    LETTER_TIMER_DONE, /* it is scheduled, or its name is pending or has ended
                        */
    LETTER_TIMER_FULL, /* max_delayed_messages is reached */
};
enum letter_timer letter_timer_set(struct machine *m,
                                   const struct letter *letter);

#endif
