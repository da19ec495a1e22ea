/* Read-only view of the retained messages that the state machine has yet to
 * queue for a persistent session. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_REPLAYS_H
#define BROKER_STATE_MODEL_REPLAYS_H

#include "base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

struct machine;
struct retained_item;

/* Messages that are published from now on have higher ids. */
uint64_t machine_last_id(const struct machine *m);
/* False also if the session or its subscription does not exist. */
bool machine_is_replaying(const struct machine *m, uint64_t session,
                          struct bytes filter);
/* Whether that replay will still reach `item`, which matches the filter. */
bool machine_will_replay(const struct machine *m, uint64_t session,
                         struct bytes filter, const struct retained_item *item);
/* Whether `item` may still wait in the session's backlog, as a live message. */
bool machine_backlog_may_have(const struct machine *m, uint64_t session,
                              const struct retained_item *item);

#endif
