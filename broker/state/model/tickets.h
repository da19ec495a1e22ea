/* Outcomes of operators' requests that the leader carries out later: a replay
 * of dead letters, or a search for one job on disk. The command's result has a
 * ticket, and every node that applies the log records what became of it.
 *
 * Nothing here is replicated. A node forgets a ticket after TICKETS_MAX newer
 * ones, and when it installs a snapshot. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_TICKETS_H
#define BROKER_STATE_MODEL_TICKETS_H

#include "base/bytes.h"

#define TICKETS_MAX 64u

struct machine;

/* Why a replay has not queued a letter. It stays, except for the last cause. */
enum ticket_cause {
    TICKET_DENIED,       /* its publisher is not authorized */
    TICKET_AMBIGUOUS,    /* the topic that was sent has a delay or a key */
    TICKET_TOO_LARGE,    /* it exceeds message_size_limit */
    TICKET_UNREPLAYABLE, /* see letter.is_final */
    TICKET_REPLACED,     /* latest_only has had a newer job of its topic */
    TICKET_CAUSES
};

struct ticket {
    uint64_t id;   /* 0: unused */
    uint64_t done; /* letters that were replayed, or jobs that were found */
    uint64_t left[TICKET_CAUSES];
    bool full; /* a letter stayed because its queue is at a limit */
};

struct ticket_outcome {
    bool known;   /* if not, `done` and `full` are 0 */
    bool pending; /* the leader is still at it */
    bool full;
    uint64_t done, left[TICKET_CAUSES];
};
/* `name` is the group's subscription, or LETTERS_UNMATCHED. */
struct ticket_outcome ticket_outcome(const struct machine *m, struct bytes name,
                                     uint64_t ticket);

/* ---- private to broker/state */

/* Needs machine level 3, because it uses up an id. */
uint64_t ticket_issue(struct machine *m);
/* These do nothing if the ticket is 0 or forgotten. */
void ticket_count(struct machine *m, uint64_t ticket);
void ticket_count_left(struct machine *m, uint64_t ticket,
                       enum ticket_cause cause);
void ticket_mark_full(struct machine *m, uint64_t ticket);

#endif
