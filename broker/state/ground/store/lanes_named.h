/* Walks over the named lanes, which hold dead letters. Unlike a loop over
 * lanes_named_at(), they take linear time. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_STORE_LANES_NAMED_H
#define BROKER_STATE_GROUND_STORE_LANES_NAMED_H

#include "broker/state/ground/store/lanes.h"
#include "broker/state/ground/store/ordered.h"

/* The position of the first lane whose name is not less than this one. It is
 * valid until a named lane begins or ends. */
struct ordered_pos lanes_named_seek(const struct lanes *ls, struct bytes name);
/* Returns the lane at *pos and advances, or NULL at the end. */
struct lane *lanes_named_next(const struct lanes *ls, struct ordered_pos *pos);
/* The sum of their lane_disk_bytes(). */
uint64_t lanes_named_bytes(const struct lanes *ls);

#endif
