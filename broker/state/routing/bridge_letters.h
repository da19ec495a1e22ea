/* A replay of a bridge's dead letter goes to that bridge's session alone.
 * Private to broker/state. Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_BRIDGE_LETTERS_H
#define BROKER_STATE_ROUTING_BRIDGE_LETTERS_H

#include "broker/state/routing/letters_private.h"

/* Notes the outcome on the ticket. */
enum letter_fate bridge_letter_replay(struct machine *m,
                                      const struct letter *letter,
                                      uint64_t ticket);

#endif
