/* Ids derive from log indexes. A recovered node uses the indexes of the lost
 * entries again, so from then on it adds a distance to them. Each recovery
 * stores its own distance as a setting. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_ID_SKIP_H
#define BROKER_STATE_MODEL_ID_SKIP_H

#include "base/bytes.h"

struct machine;

/* Appends the command of one recovery. It needs feature level 4. */
void id_skip_propose(struct buf *out, uint64_t random);
/* The sum of all distances, in log indexes. */
uint64_t id_skip_total(const struct machine *m);

#endif
