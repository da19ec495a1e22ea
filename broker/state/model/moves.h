/* Limits the refills by the disk budget (cluster/disk_budget.h). A refill
 * writes its records again before the old ones are freed: into a head, a side
 * lane, or a list of dead letters. Refills that only delete never wait.
 *
 * Nothing here is replicated, so apply must not depend on it.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_MOVES_H
#define BROKER_STATE_MODEL_MOVES_H

#include <stdbool.h>
#include <stdint.h>

struct group;
struct lane;
struct machine;

/* Zero-initialised limits nothing. */
struct moves {
    uint64_t round_bytes; /* one record may exceed it; 0: no limit */
    uint64_t head_bytes;  /* of one receiver, while `failures_wait` */
    bool replays_wait, deliveries_wait;
    bool asides_wait; /* not even one copy of the jobs in memory would fit */
    /* Only the room for the dead letters of the jobs in memory is left. */
    bool failures_wait;
};

void moves_limit(struct machine *m, struct moves limits);
/* The limit of a whole round, in bytes. */
uint64_t moves_round_bytes(const struct machine *m);
/* Must a refill of this lane, or its replay, wait? */
bool moves_wait(const struct machine *m, const struct lane *lane);
/* The same for a group's main lane, or the stream that it reads. */
bool moves_group_waits(const struct machine *m, const struct group *g);
/* Do retries or blocked keys alone keep the group's main lane waiting? */
bool moves_head_is_blocked(const struct machine *m, const struct group *g);
/* The size to which the budget shrinks a head; UINT64_MAX if it does not. */
uint64_t moves_head_bytes(const struct machine *m);
/* The bytes of jobs that may move from a head to side lanes at once; 0: none.
 * That adds to the data if other receivers share their messages. */
uint64_t moves_aside_bytes(const struct machine *m);

#endif
