/* The samples of the cluster's history that lack a part of the traffic, because
 * a node stopped or failed before it had reported them. Pure. */
#ifndef ADMIN_HTTP_MONITORING_GAPS_H
#define ADMIN_HTTP_MONITORING_GAPS_H

#include "base/bytes.h"

#define GAPS_MAX 4096U /* beyond this, the oldest is forgotten */

/* Zero-initialised, it is empty. */
struct gaps {
    uint32_t spans[GAPS_MAX]; /* UNIX time / MONITOR_FINE_S; ascending */
    size_t count;
    uint64_t revision; /* rises with each change */
};

/* Does nothing if it has that span. */
void gaps_add(struct gaps *g, uint32_t span);

/* Appends 4 bytes for each span. */
void gaps_encode(const struct gaps *g, struct buf *out);
/* False if the data is malformed. */
bool gaps_decode(struct gaps *g, struct bytes data);

#endif
