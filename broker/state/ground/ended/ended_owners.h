/* The owners whose names have ended lately. Apply does not use this.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_ENDED_ENDED_OWNERS_H
#define BROKER_STATE_GROUND_ENDED_ENDED_OWNERS_H

#include "broker/state/ground/ended/ended.h"

/* Bounds the time of one search to a few milliseconds. */
#define ENDED_OWNERS_PAGES_MAX 4096U

/* Visits the owners that have one of the newest pages, until `fn` returns
 * false. An owner's name is valid until the next change. */
void ended_recent_owners(const struct ended *e, ended_owner_fn *fn, void *ctx);

#endif
