/* The stored form of a delayed message. The due time, the count that is left
 * and the flags are at fixed offsets, so that they can be changed in place.
 * Pure, and private to delayed.c. */
#ifndef BROKER_STATE_GROUND_DELAYED_VALUE_H
#define BROKER_STATE_GROUND_DELAYED_VALUE_H

#include "broker/state/ground/delayed.h"

#define LEFT_AT           8u
#define FLAGS_AT          12u
#define FLAG_FROM_PUBLISH 0x01u
#define FLAG_CRON         0x02u /* a schedule follows the message */
#define FLAG_ANONYMOUS    0x04u
#define FLAG_EXTERNAL     0x08u
#define FLAG_TIMES        0x10u /* `times` follows that */
#define FLAG_NAMING       0x20U /* then the mount point and the schedule */
#define FLAG_HELD         0x40u /* the rest of the value is the hold */
#define FLAG_CALENDAR     0x80u

/* Leaves the hold out. */
void delayed_value_encode(struct buf *out, const struct delayed_view *v);
/* Returns 0 and views of `value`, or ERR_CORRUPT. */
int delayed_value_decode(struct bytes value, uint64_t id,
                         struct delayed_view *out);

/* Adds the message to the holdings, or with a sign of -1 takes it out. */
void delayed_value_charge(struct rows *rs, const struct delayed_view *v,
                          int64_t sign);

#endif
