/* What a group has lately moved between lanes; see model/moves.h. It is not
 * replicated, so apply must not read it. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_MOVE_ACCOUNT_H
#define BROKER_STATE_GROUND_GROUPS_MOVE_ACCOUNT_H

#include <stdbool.h>
#include <stdint.h>

struct move_account {
    uint64_t interval; /* to which the bytes belong; 0: none */
    uint64_t read_bytes, written_bytes;
    /* Since the last finished job or change of policy, a job has become a dead
     * letter, or has been delayed for a retry. */
    bool is_burying, is_retrying;
};

static inline void move_account_clear_failures(struct move_account *account)
{
    account->is_burying = false;
    account->is_retrying = false;
}

#endif
