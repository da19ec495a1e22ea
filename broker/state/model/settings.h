/* Named values that all nodes agree on. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_SETTINGS_H
#define BROKER_STATE_MODEL_SETTINGS_H

#include "broker/state/model/events.h"

/* Value of a setting; empty when there is none. */
struct bytes machine_setting(const struct machine *m, struct bytes name);
/* Those whose names begin with `prefix`, in order of name; fn returns false to
 * stop. */
void machine_settings_list(const struct machine *m, struct bytes prefix,
                           bool (*fn)(void *ctx, struct bytes name,
                                      struct bytes value),
                           void *ctx);

#endif
