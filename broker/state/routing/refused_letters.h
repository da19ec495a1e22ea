/* The rules for keeping and replaying a letter of $misaddressed. Any other
 * letter passes all of them. Owner: the machine's thread, except where stated.
 */
#ifndef BROKER_STATE_ROUTING_REFUSED_LETTERS_H
#define BROKER_STATE_ROUTING_REFUSED_LETTERS_H

#include "broker/state/model/tickets.h"
#include "broker/state/routing/letters.h"

/* Is it one of the reasons that need REFUSED_MESSAGES_LEVEL? */
static inline bool letter_reason_is_refusal(enum letter_reason reason)
{
    return reason >= LETTER_NOT_AUTHORIZED && reason <= LETTER_BAD_REQUEST;
}

/* Is the list so far above its limit that it must not grow until the leader has
 * pruned it? */
bool refused_letters_overflow(const struct machine *m);

/* Why the letter can never be replayed; TICKET_CAUSES if it can. Any thread. */
enum ticket_cause refused_letter_obstacle(const struct letter *letter);
/* Does it exceed this node's message_size_limit? The answer is not replicated,
 * so apply may use it only for a ticket. */
bool refused_letter_is_too_large(const struct machine *m,
                                 const struct letter *letter);
/* Has its topic a retained message that was published after it? */
bool refused_letter_is_outdated(const struct machine *m,
                                const struct letter *letter);
/* The login that holds its retained message after a replay, if that is known.
 */
struct holder_id refused_letter_retainer(const struct letter *letter);
/* False if a retained limit would refuse `msg`, which is the letter's. */
bool refused_letter_may_retain(const struct machine *m,
                               const struct letter *letter,
                               const struct message *msg);

#endif
