/* Walks the persistent sessions whose subscriptions match a message, in order
 * of id. It merges the filters of m->matches, so the cost of a step does not
 * depend on the number of sessions. Subscriptions must not change during a
 * walk, and a machine has one walk at a time. Private to broker/state/.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_RECEIVERS_H
#define BROKER_STATE_ROUTING_RECEIVERS_H

#include "broker/state/model/machine_internal.h"

struct receiver_source {
    const struct ordered *subs;
    struct ordered_pos at;
    struct subscription *sub; /* the one at that position */
};

struct receivers {
    struct machine *m;
    size_t sources; /* in m->sources; none is at its end */
};

/* The subscriptions that a walk from the start would visit. */
uint64_t receivers_count(const struct machine *m);
/* Starts at the first session whose id is at least `from`. */
struct receivers receivers_begin(struct machine *m, uint64_t from);
/* Puts the next session's subscriptions into m->hits, and returns their
 * number; 0 at the end. They are in order of age. */
size_t receivers_next(struct receivers *r);
static inline bool receivers_done(const struct receivers *r)
{
    return r->sources == 0;
}

#endif
