/* What the leader remembers of the FIRE commands that it has proposed. Nothing
 * here is replicated. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_FIRE_CURSOR_H
#define BROKER_STATE_GROUND_FIRE_CURSOR_H

#include "broker/state/ground/delayed_holds.h"

#define FIRES_IN_FLIGHT_MAX 16U

struct fire_cursor {
    struct pair at; /* (due, id) of the last message that a command covers */
    struct fire_flight {
        struct pair end; /* `at` after this command; {0, 0}: it is outdated */
        size_t bytes;
    } flights[FIRES_IN_FLIGHT_MAX]; /* the oldest first */
    unsigned count;
    bool holds_names; /* see machine_hold_named_timeouts() */

    /* The search for held messages that can fire. */
    uint64_t review_ms; /* cluster time of the next one */
    uint64_t reviewed;  /* it continues after this receiver */
    struct delayed_hold last_released;
};

#endif
