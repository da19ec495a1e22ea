/* The names of commands, for logs and alarms. */
#ifndef BROKER_STATE_GROUND_COMMAND_NAME_H
#define BROKER_STATE_GROUND_COMMAND_NAME_H

#include "broker/state/ground/command.h"

/* Such as "PUBLISH". Safe in a signal handler. */
const char *command_name(enum command_type type);

#endif
