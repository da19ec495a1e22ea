/* The message of a step that settles a time-out keeps that time-out's id, name
 * and owner, through queues, lanes and dead letters, so that the history can
 * record its jobs. The tag is message_parts.step_tag. No receiver is sent it,
 * and no publisher can set it. Pure.
 *
 *   the id as a uvarint | the name as a blob | the owner */
#ifndef BROKER_MQTT_STEP_TAG_H
#define BROKER_MQTT_STEP_TAG_H

#include "base/bytes.h"
#include "broker/mqtt/schedule.h"

/* In bytes. No limit counts the tag, so a longer owner is cut. */
#define STEP_TAG_OWNER_MAX 128U
#define STEP_TAG_MAX       (10 + 1 + SCHEDULE_ID_MAX + STEP_TAG_OWNER_MAX)

struct step_tag {
    uint64_t id;
    struct bytes name; /* empty: there is no tag */
    struct bytes owner;
};

/* What a tag keeps of an owner. */
struct bytes step_tag_cut_owner(struct bytes owner);
/* Replaces the content of `out` with at most STEP_TAG_MAX bytes. It stays empty
 * unless the name has 1 to SCHEDULE_ID_MAX bytes. */
void step_tag_encode(struct buf *out, const struct step_tag *tag);
/* Returns views into `encoded`. Accepts any input. */
struct step_tag step_tag_decode(struct bytes encoded);

#endif
