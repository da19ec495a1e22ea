/* All delayed messages as (due time, id), in order, without reading any of
 * them. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_DELAYED_TIMELINE_H
#define BROKER_STATE_GROUND_DELAYED_TIMELINE_H

#include "broker/state/ground/store/pairs.h"

struct delayed;

/* Each message is in one of the two sets. */
struct delayed_timeline {
    const struct pairs *upcoming, *held;
};
struct delayed_timeline delayed_timeline(const struct delayed *d);

/* Advances *after over at most `max` messages that are due until `to_ms`, and
 * returns their number. It stops before a held message. */
uint64_t delayed_timeline_skip(const struct delayed *d, struct pair *after,
                               uint64_t to_ms, uint64_t max);

#endif
