/* The feature level at which a cluster was founded. A new version can give new
 * clusters a better default, while upgraded ones keep their behaviour. The
 * level is part of the state, so a restored cluster has that of its backup.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_FOUNDING_H
#define BROKER_STATE_MODEL_FOUNDING_H

#include <stdbool.h>
#include <stdint.h>

struct machine;

/* Has the state seen no node and no client yet? A new cluster commits its level
 * before any node is live, so this holds at that entry. */
bool founding_is_pending(const struct machine *m);
/* Records the present level. Does nothing below level 4. */
void founding_record(struct machine *m);

/* The effective value of a switch (CONFIG_SWITCH) that `level` has introduced.
 * Unless its setting is "true" or "false", it is on in a cluster that was
 * founded at that level or later, and in any cluster from SHARED_QUEUES_LEVEL
 * on. It is always off below `level`. */
bool founding_switch(const struct machine *m, const char *setting,
                     uint32_t level);
/* The same for the setting durable_queues. */
bool founding_has_durable_queues(const struct machine *m);

#endif
