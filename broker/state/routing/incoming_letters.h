/* A bridge's stored incoming message (incoming.h) has been acknowledged, so it
 * counts as part of the backlog of each durable group that matched it then. If
 * such a group ends before it gets the message, that becomes its dead letter.
 *
 * Private to broker/state. Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_INCOMING_LETTERS_H
#define BROKER_STATE_ROUTING_INCOMING_LETTERS_H

#include "broker/state/model/events.h"

/* Fills an empty record note with the names of the topic's durable groups, the
 * oldest first, until it has 16 KiB. Overwrites m->matches and m->group_ids. */
void incoming_letters_note(struct machine *m, struct bytes topic,
                           struct buf *note);
/* Has a group of this note ended? */
bool incoming_letters_are_due(const struct machine *m, struct bytes note);
/* Keeps the message as a dead letter of each group that has ended. */
void incoming_letters_keep(struct machine *m, struct bytes note,
                           const struct message_parts *message);

#endif
