/* Sums over all groups, in constant time. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_TOTALS_H
#define BROKER_STATE_GROUND_GROUPS_TOTALS_H

#include <stdint.h>

struct groups;

struct groups_totals {
    uint64_t members;
    uint64_t leaving;          /* of those */
    uint64_t subscribed[2][3]; /* the others, by `durable` and by QoS */
};

struct groups_totals groups_totals(const struct groups *gs);

#endif
