/* When to look at a connection again: a wheel of one-second slots. Nothing is
 * moved when a packet arrives; the time of the last one is compared when the
 * connection's slot comes up.
 * Owner: the worker. Times are whole seconds of the owner's clock. */
#ifndef BROKER_NET_KEEPALIVE_H
#define BROKER_NET_KEEPALIVE_H

#include "base/list.h"

#include <stdint.h>

#define KEEPALIVE_SLOTS 256u /* later is looked at once per round */

struct keepalive {
    struct list slots[KEEPALIVE_SLOTS];
    uint64_t now; /* the slots up to here have been visited */
};

struct keepalive_item {
    struct list link;
};

void keepalive_init(struct keepalive *k, uint64_t now);
void keepalive_item_init(struct keepalive_item *item);

/* Puts it (or moves it) to come up in `seconds` >= 1; what is further away than
 * the wheel reaches comes up early: the visitor puts it back. */
void keepalive_set(struct keepalive *k, struct keepalive_item *item,
                   uint64_t seconds);
void keepalive_remove(struct keepalive_item *item);

/* Visits what has come up since the last call. `fn` gets each item out of the
 * wheel, and may set or free any. */
void keepalive_advance(struct keepalive *k, uint64_t now,
                       void (*fn)(void *ctx, struct keepalive_item *item),
                       void *ctx);

/* Visits every item; fn may set or remove the one it is given. */
void keepalive_foreach(struct keepalive *k,
                       void (*fn)(void *ctx, struct keepalive_item *item),
                       void *ctx);

#endif
