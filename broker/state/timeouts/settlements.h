/* The last two settlements of a name, which outlast its later ends.
 *
 * A settlement that a later end replaces moves to an entry of its own among the
 * ended names. So only a name that is used again needs more memory. `name` is
 * a digest as in ended.h, and times are cluster time in milliseconds. Needs
 * feature level 5. Private to this folder. Owner: the machine's thread. */
#ifndef BROKER_STATE_TIMEOUTS_SETTLEMENTS_H
#define BROKER_STATE_TIMEOUTS_SETTLEMENTS_H

#include "broker/state/ground/ended/ended.h"

/* Call before ended_put() with the same arguments. */
void settlements_preserve(struct ended *e, struct delayed_owner owner,
                          struct name_digest name, struct name_end next,
                          uint64_t now_ms);
/* Was one of the two made by the step with this fingerprint? */
bool settlements_contain(const struct ended *e, struct name_digest name,
                         uint64_t settled_by, uint64_t now_ms);
/* As ended_rows_to_read(), for the name's replaced settlements. */
void settlements_rows_to_read(const struct ended *e, struct name_digest name,
                              struct buf *keys);

#endif
