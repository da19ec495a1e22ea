/* The handler of each command in COMMAND_TABLE. `result` arrives zeroed.
 * Private to broker/state/. Owner: the machine's thread. */
#ifndef BROKER_STATE_COMMANDS_HANDLERS_H
#define BROKER_STATE_COMMANDS_HANDLERS_H

#include "broker/state/model/events.h"

#define HANDLER(type, member, level, encode, decode, apply)                    \
    void apply(struct machine *m,                                              \
               const __typeof__(((struct command *)0)->member) *command,       \
               struct machine_result *result);
COMMAND_TABLE(HANDLER)
#undef HANDLER

#endif
