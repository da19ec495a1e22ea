/* Limits the refills that only move jobs from one lane to another: into dead
 * letters, back from them, or into side lanes. A move needs space for the new
 * records before the old ones are freed, and a dead letter is larger than its
 * job. Without a limit, one backlog would use up a full disk's reserve, and
 * neither a checkpoint nor a deletion could be written any more.
 *
 * Each interval has an allowance. Once that is used, a group may still move up
 * to an equal share of it, until the total is twice the allowance. All replays
 * together count as one group. A group whose jobs are completed waits only
 * while they are sorted by key.
 *
 * Nothing here is replicated, so apply must not depend on it. Sizes are in
 * bytes. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_MOVES_H
#define BROKER_STATE_MODEL_MOVES_H

#include "broker/state/ground/groups/move_account.h"

struct group;
struct lane;
struct machine;

/* Private to moves.c. */
struct moves {
    uint64_t interval; /* its number */
    uint64_t allowance, bytes;
    uint64_t movers, earlier_movers; /* in this interval, and in the last */
    uint64_t held_above;
    struct move_account replays;
};

/* Nothing is limited or held at first. */
void moves_init(struct moves *moves);
/* Begins an interval. `allowance` is not 0. One record may exceed a share. */
void moves_allow(struct machine *m, uint64_t allowance);
/* A group gets no further job from disk while its jobs become dead letters, and
 * those take more than their list's equal share of `bytes`. So deleting or
 * replaying them releases it, at the latest in the next interval. UINT64_MAX
 * holds no group. */
void moves_hold_letters(struct machine *m, uint64_t bytes);

/* The limit of a whole round. It is at most the allowance, because a round
 * cannot know whether the jobs that it reads are going to fail. */
uint64_t moves_round_bytes(const struct machine *m);
/* Must a refill of this lane, or its replay, wait? */
bool moves_wait(const struct machine *m, const struct lane *lane);
/* Call for each record that a refill or a replay reads. */
void moves_note_read(struct machine *m, const struct lane *lane,
                     uint64_t bytes);
/* Call for each job that moves into the group's side lanes or dead letters. */
void moves_note_write(struct machine *m, struct group *g, uint64_t bytes);

#endif
