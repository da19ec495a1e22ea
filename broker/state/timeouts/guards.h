/* Refuses the requests for a time-out that could close a paid order: a repeat,
 * or one from another login. Needs TIMEOUT_GUARDS_LEVEL, and refuses nothing
 * below it. Owner: the machine's thread. */
#ifndef BROKER_STATE_TIMEOUTS_GUARDS_H
#define BROKER_STATE_TIMEOUTS_GUARDS_H

#include "broker/mqtt/step.h"
#include "broker/state/ground/delayed.h"
#include "broker/state/model/events.h"

/* For a named schedule that has a payload and is not a duplicate. `pending` is
 * the message that it would replace, or NULL; that view is renewed after other
 * messages have been read. Changes no state. */
enum step_refusal timeout_guards_check(const struct machine *m,
                                       const struct command_publish *p,
                                       struct delayed_view *pending);

#endif
