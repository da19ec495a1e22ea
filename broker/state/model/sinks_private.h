/* What the machine's other files need of sinks. Private to broker/state. */
#ifndef BROKER_STATE_MODEL_SINKS_PRIVATE_H
#define BROKER_STATE_MODEL_SINKS_PRIVATE_H

#include "broker/state/model/machine_internal.h"
#include "broker/state/model/sinks.h"

/* False if this setting is a sink's and must be ignored. */
bool sink_setting_allowed(const struct machine *m,
                          const struct command_setting *c);
/* After any setting has changed: creates or ends the sink's group. */
void sink_setting_changed(struct machine *m, const struct command_setting *c);
/* Does the group's name have the form of a sink's, whether that exists or not?
 */
bool sink_reserves_group(const struct machine *m, struct bytes group);
/* Is this the group of an existing sink? */
bool sink_owns_group(const struct machine *m, struct bytes group,
                     struct bytes filter);

void machine_do_sink(struct machine *m, const struct command_sink *c,
                     struct machine_result *result);

#endif
