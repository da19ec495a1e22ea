/* What the machine's other files need of dead letters. */
#ifndef BROKER_STATE_ROUTING_LETTERS_PRIVATE_H
#define BROKER_STATE_ROUTING_LETTERS_PRIVATE_H

#include "broker/state/model/machine_internal.h"
#include "broker/state/routing/letters.h"

/* Stores a dead letter as of now; its id and dead_ms are ignored. */
void letters_keep(struct machine *m, struct bytes name,
                  const struct letter *letter);
/* Stores a delayed message or a step's result that no subscriber got. `due_ms`
 * is the UNIX time at which a delayed message was due, and otherwise 0. */
void letters_keep_unmatched(struct machine *m, uint64_t id,
                            const struct message *msg, bool streamed,
                            struct holder_id login, uint64_t due_ms);
/* False if the name is a group's that has no place for its letters. */
bool letters_can_replay(const struct machine *m, struct bytes name);
enum letter_fate {
    LETTER_MALFORMED,
    LETTER_REPLAYED, /* the caller removes its record */
    LETTER_STAYS,    /* no queue takes it; other letters may fare better */
    LETTER_NO_ROOM,  /* it stays, and the replay ends */
};
/* What the leader found out about the letters of one REFILL. Both are lists of
 * record ids, which machine_is_wanted() searches. */
struct letter_answers {
    struct bytes wanted;
    struct bytes allowed; /* their publisher may publish to their topic */
};
/* Sends a record of this named lane on its way again, and notes that on the
 * ticket of the lane's oldest request. Below level 3, one that no queue takes
 * is appended to the lane again and counts as replayed. */
enum letter_fate letters_replay(struct machine *m, const struct lane *lane,
                                const struct lane_record *record,
                                struct letter_answers *answers);

/* On the leader, before letters_excess_bytes(): shares the disk space for dead
 * letters among their lanes, and wakes those that have too much. Changes no
 * replicated state. */
void letters_review_space(struct machine *m, uint64_t now_ms);
/* Bytes of messages beyond the lane's bounds; 0 for a lane that is not named.
 */
uint64_t letters_excess_bytes(const struct machine *m, const struct lane *lane);
/* Records with a time_ms up to this one are to be trimmed now. */
uint64_t letters_cutoff_ms(const struct machine *m, const struct lane *lane,
                           uint64_t now_ms);

#endif
