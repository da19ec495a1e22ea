/* What a message brings for the choice of a group's member. */
#ifndef BROKER_STATE_GROUND_GROUPS_ORIGIN_H
#define BROKER_STATE_GROUND_GROUPS_ORIGIN_H

#include "broker/state/ground/store/job_marks.h"

struct group_origin {
    uint64_t node;      /* its publisher's */
    uint32_t publisher; /* hash of that one's client id */
    uint64_t due_ms;    /* of a delayed message, from level 3 on; else 0 */
    /* Fan-outs and dead letters do not store these two. */
    struct job_marks marks;
    uint64_t replays; /* the id of its dead letter's record; 0: none */
};

#endif
