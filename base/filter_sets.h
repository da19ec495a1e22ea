/* Compares the sets of topics that two MQTT filters match. Pure. */
#ifndef BASE_FILTER_SETS_H
#define BASE_FILTER_SETS_H

#include "base/bytes.h"

/* Does the filter match everything that `wanted`, a topic or filter, does? */
bool filter_covers(struct bytes filter, struct bytes wanted);
/* Is there a topic that both filters match? */
bool filter_overlaps(struct bytes a, struct bytes b);

#endif
