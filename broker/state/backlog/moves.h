/* Limits the refills that only move jobs from one lane to another: into dead
 * letters, back from them, or into side lanes. A move needs space for the new
 * records before the old ones are freed, and a dead letter is larger than its
 * job. Without a limit, one backlog would use up a full disk's reserve, and
 * neither a checkpoint nor a deletion could be written any more.
 *
 * Nothing here is replicated. Owner: the machine's thread on the leader. */
#ifndef BROKER_STATE_BACKLOG_MOVES_H
#define BROKER_STATE_BACKLOG_MOVES_H

#include <stdbool.h>
#include <stdint.h>

struct lane;
struct machine;

/* Until the next call, moves may take `bytes` in all. One record may exceed
 * that. UINT64_MAX, the initial value, is no limit. */
void moves_allow(struct machine *m, uint64_t bytes);
/* The limit of a whole round. It is at most the allowance, because a round
 * cannot know whether the jobs that it reads are going to fail. */
uint64_t moves_round_bytes(const struct machine *m);
/* A group gets no further job from disk while its last job became a dead letter
 * and its letters take more than `bytes`. So deleting or replaying those always
 * releases it. UINT64_MAX, the initial value, holds no group. */
void moves_hold_letters(struct machine *m, uint64_t bytes);

/* Must a refill of this lane, or its replay, wait? */
bool moves_wait(const struct machine *m, const struct lane *lane);
/* Call for each record of `bytes` that a refill or replay takes. */
void moves_charge(struct machine *m, const struct lane *lane, uint64_t bytes);

#endif
