/* Gives messages the tags of broker/mqtt/identity.h. Below IDENTITY_LEVEL these
 * functions change nothing. `storage` is as for identity_tag_set().
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_IDENTITIES_H
#define BROKER_STATE_MODEL_IDENTITIES_H

#include "broker/mqtt/identity.h"

struct delayed_view;
struct machine;

/* For a copy of the message whose body has this number. */
void identities_copy(const struct machine *m, struct message_parts *message,
                     uint64_t number, uint8_t *storage);
/* For a new message of a sink or a stream. A later step of the clocks must not
 * change its date, because a destination may know it by that. */
void identities_date(const struct machine *m, struct message_parts *message,
                     uint8_t *storage);
/* For a dead letter, before it gets a new published_ms. `number` stands in if
 * an older version has stored it. `is_dated`: see identities_date(). */
void identities_replay(const struct machine *m, struct message_parts *message,
                       uint64_t number, bool is_dated, uint8_t *storage);
/* For the message of a timer that is due. Its id follows from the timer's row,
 * so it is the same if the timer fires again after a restore. */
void identities_fire(const struct machine *m, struct message_parts *message,
                     const struct delayed_view *timer, uint8_t *storage);

#endif
