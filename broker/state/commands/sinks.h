/* The part of SETTING that concerns sinks. Owner: the machine's thread. */
#ifndef BROKER_STATE_COMMANDS_SINKS_H
#define BROKER_STATE_COMMANDS_SINKS_H

#include "broker/state/model/events.h"

/* False if this setting is a sink's and must be ignored. */
bool sink_setting_allowed(const struct machine *m,
                          const struct command_setting *c);
/* After any setting has changed: creates or ends the sink's group. */
void sink_setting_changed(struct machine *m, const struct command_setting *c);

#endif
