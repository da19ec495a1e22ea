/* A message that a named delayed message became keeps that one's name and id,
 * through queues, lanes and dead letters. This tag precedes the names in
 * message_parts.publisher, so no receiver is sent it. It needs machine level 3.
 * Pure. */
#ifndef BROKER_MQTT_TIMER_TAG_H
#define BROKER_MQTT_TIMER_TAG_H

#include "base/bytes.h"
#include "broker/mqtt/schedule.h"

#define TIMER_TAG_MAX (2 + SCHEDULE_ID_MAX + sizeof(uint64_t)) /* bytes */

struct timer_tag {
    struct bytes name; /* empty: there is no tag */
    uint64_t id;
    struct bytes encoded; /* the whole tag */
};

/* Writes at most TIMER_TAG_MAX bytes to `out`, and returns a view of them. The
 * view is empty unless the name has 1 to SCHEDULE_ID_MAX bytes. */
struct bytes timer_tag_encode(uint8_t *out, struct bytes name, uint64_t id);
/* Returns views into `publisher`. Accepts any input. */
struct timer_tag timer_tag_decode(struct bytes publisher);

#endif
