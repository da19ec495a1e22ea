/* Bounds $misaddressed by login. A login above letters_max_bytes() loses its
 * own oldest letters, but never its last one. If the list as a whole is too
 * large, the logins that hold the most lose theirs. All anonymous clients are
 * one login. A letter counts with its note, which has the client's names.
 *
 * Apply cannot read the list. So once it is large, the leader reads it into an
 * index of 16 bytes for each letter (REFILL_INDEX), and deletes letters in
 * place (REFILL_PRUNE). Their positions stay empty. When there are too many of
 * those, the first letters move to the end, so that the front advances
 * (REFILL_ROTATE).
 *
 * Nothing here is replicated. Owner: the machine's thread. */
#ifndef BROKER_STATE_BACKLOG_LETTER_SHARES_H
#define BROKER_STATE_BACKLOG_LETTER_SHARES_H

#include "broker/state/ground/store/lane_read.h"

struct machine;

/* For a lane with letters_are_bounded_by_login(), and a range that covers it.
 * Sets the range's positions and purpose; false if there is nothing to do. */
bool letter_shares_plan(struct machine *m, const struct lane *lane,
                        struct lane_range *range);
/* Handles a range for REFILL_INDEX. Returns what lane_read_walk() does. */
int letter_shares_index(struct machine *m, const struct lane_read *read,
                        const struct lane_range *range);
/* Is this letter of the latest range for REFILL_PRUNE to be deleted? */
bool letter_shares_prunes(const struct machine *m, uint32_t position);
/* Call for each record that a REFILL removes from any lane. */
void letter_shares_note_removal(struct machine *m, const struct lane *lane,
                                uint32_t position);
/* Frees the index, if there is one. */
void letter_shares_drop(struct machine *m);

#endif
