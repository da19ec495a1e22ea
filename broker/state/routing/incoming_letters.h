/* A bridge's stored incoming message (incoming.h) has been acknowledged, so it
 * counts as part of the backlog of each durable group that matched it then. If
 * such a group ends before it gets the message, that becomes its dead letter,
 * unless the group was moved and its successor receives the message.
 *
 * Private to broker/state. Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_INCOMING_LETTERS_H
#define BROKER_STATE_ROUTING_INCOMING_LETTERS_H

#include "broker/state/ground/groups/groups.h"
#include "broker/state/ground/store/lanes.h"
#include "broker/state/model/events.h"

/* Fills an empty record note with the names of the topic's durable groups, the
 * oldest first, until it has 16 KiB. Overwrites m->matches and m->group_ids. */
void incoming_letters_note(struct machine *m, struct bytes topic,
                           struct buf *note);
/* Has a group of this note ended? */
bool incoming_letters_are_due(const struct machine *m, struct bytes note);
/* Keeps the record's message, which has just been routed as `message`, as a
 * dead letter of each group that has ended. */
void incoming_letters_keep(struct machine *m, const struct lane_record *record,
                           const struct message_parts *message);
/* Remembers the group's successor, which the stored messages may outlast. Call
 * it after handover_begin(). */
void incoming_letters_note_end(struct machine *m, const struct group *g);

#endif
