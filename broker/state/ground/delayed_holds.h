/* Due delayed messages that are held back. Each receiver has a wait list, in
 * the order in which its messages were held. A message is on the lists of all
 * its receivers. This index follows from the rows of delayed.h, and takes about
 * 20 bytes for each message, and as much for each of its receivers.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_DELAYED_HOLDS_H
#define BROKER_STATE_GROUND_DELAYED_HOLDS_H

#include "base/bytes.h"
#include "broker/state/ground/store/pairs.h"

#define HOLD_RECEIVERS_MAX 16U

struct delayed_hold {
    uint64_t turn;  /* unique and not 0; a later hold has a higher one */
    uint32_t count; /* 1 to HOLD_RECEIVERS_MAX */
    uint64_t receivers[HOLD_RECEIVERS_MAX]; /* distinct ids, not 0 */
};

void delayed_hold_encode(struct buf *out, const struct delayed_hold *hold);
/* False if it is malformed or empty. */
bool delayed_hold_decode(struct delayed_hold *out, struct bytes encoded);

/* Zero-initialised is empty and valid. */
struct delayed_holds {
    struct pairs lists;   /* receiver, turn */
    struct pairs by_turn; /* turn, message id */
};

void delayed_holds_add(struct delayed_holds *h, uint64_t id,
                       const struct delayed_hold *hold);
void delayed_holds_remove(struct delayed_holds *h, uint64_t id,
                          const struct delayed_hold *hold);
void delayed_holds_close(struct delayed_holds *h);

static inline uint64_t delayed_holds_count(const struct delayed_holds *h)
{
    return h->by_turn.count;
}
/* The id of the message that was held first; 0 if there is none. */
uint64_t delayed_holds_oldest(const struct delayed_holds *h);
/* These three return 0 if there is none. Pass 0 as `after` to get the first. */
uint64_t delayed_holds_next_receiver(const struct delayed_holds *h,
                                     uint64_t after);
uint64_t delayed_holds_next_turn(const struct delayed_holds *h,
                                 uint64_t receiver, uint64_t after);
uint64_t delayed_holds_message(const struct delayed_holds *h, uint64_t turn);

#endif
