/* What a group remembers for its life cycle, which linger.h and handover.h
 * describe. All of it is 0 below QUEUE_LIFE_LEVEL. Times are cluster times, and
 * 0 stands for none. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_LIFE_H
#define BROKER_STATE_GROUND_GROUPS_LIFE_H

#include "base/bytes.h"

/* An operator has ended the group, and its backlog is being disposed of. */
struct group_handover {
    uint64_t successor; /* the id of the group that gets jobs; 0: none */
    uint64_t retry_ms;  /* when to ask a full successor again */
    bool active;
    bool discards;     /* the other jobs do not become dead letters */
    bool keeps_copies; /* the successor may do other work */
};

struct group_life {
    uint64_t first_worker_ms;  /* 0 also if that was before the upgrade */
    uint64_t last_worker_ms;   /* a worker disconnected */
    uint64_t resumed_ms;       /* its wait for a member started anew */
    uint64_t refuses_until_ms; /* it was full when its last consumer left */
    uint64_t missed_ms;        /* it missed a job since it was last empty */
    uint64_t gap_ms;           /* its workers may lack jobs up to this time */
    uint64_t worker_login;     /* a hash of its latest worker's login */
    uint64_t durable_ms;       /* it became durable; needs level 6 */
    uint64_t kept_until_ms;    /* an earlier policy's end; needs level 7 */
    struct group_handover handover;
    bool had_worker; /* a member at QoS 1 or 2 */
    bool expired;    /* its wait has ended, and its backlog is being buried */
    bool lapsed;     /* its wait has ended, but it stays; needs level 10 */
};

/* The group's row has these values only while one of them is set. */
bool group_life_is_set(const struct group_life *life);
void group_life_encode(struct buf *out, const struct group_life *life);
/* Malformed input fails the reader. */
void group_life_decode(struct reader *r, struct group_life *out);

#endif
