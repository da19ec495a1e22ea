/* Which steps are duplicates, by their key or by the end of a time-out.
 * Private to broker/state. Owner: the machine's thread. */
#ifndef BROKER_STATE_TIMEOUTS_STEP_KEYS_H
#define BROKER_STATE_TIMEOUTS_STEP_KEYS_H

#include "broker/state/ground/delayed.h"
#include "broker/state/model/events.h"

/* The digest to store for this step's key. */
struct pair step_key_digest(const struct machine *m,
                            const struct command_publish *p);
/* Does it end a time-out, as opposed to setting or extending it? */
bool step_ends_timeout(const struct command_publish *p);
/* `pending` is the message that its delayed-cancel names, or NULL. `now_ms` is
 * cluster time; apply passes 0, so that every stored key counts. */
bool step_is_duplicate(const struct machine *m, const struct command_publish *p,
                       const struct delayed_view *pending, uint64_t now_ms);

/* Starts to load the memory that a payment's lookups will read, so that their
 * cache misses overlap. It changes no state. */
void step_prefetch(struct machine *m, const struct command_publish *p);

#endif
