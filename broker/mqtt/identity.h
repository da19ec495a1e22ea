/* The id and the date by which sinks and the history know a message. Usually
 * they follow from its published_ms and the number of its body. A stream's
 * copy, a dead letter and a timer's firing have a tag that overrides those.
 *
 *   message_parts.publisher:  this tag | timer_tag.h | client id, user name
 *
 * Each part is optional. No receiver is sent them, and no publisher can set
 * them. Pure. */
#ifndef BROKER_MQTT_IDENTITY_H
#define BROKER_MQTT_IDENTITY_H

#include "broker/mqtt/message.h"
#include "broker/mqtt/timer_tag.h"

#define IDENTITY_TAG_MAX (2 + 5 * sizeof(uint64_t)) /* bytes */
#define IDENTITY_PUBLISHER_MAX                                                 \
    (IDENTITY_TAG_MAX + TIMER_TAG_MAX + MESSAGE_PUBLISHER_MAX)

/* Set in the number of a timer's firing, and in that of no stored body. Its
 * first hexadecimal digit is a letter, so it cannot pass for a job-id. */
#define IDENTITY_DERIVED_BITS (UINT64_C(3) << 62)

/* Shown as 32 hexadecimal digits. The time keeps ids distinct when the numbers
 * start anew, in another cluster. */
struct message_id {
    uint64_t time_ms, number;
};

/* In a tag, a field that is 0 has its usual value. */
struct message_identity {
    struct message_id id;
    struct message_id original; /* before its first replay as a dead letter */
    uint64_t date_ms;           /* of publishing, by the calendar of that day */
};

/* `number` is that of the message's body. */
struct message_identity identity_of(const struct message_parts *message,
                                    uint64_t number);
/* The second half of its id, which is its msgid in a group. */
uint64_t identity_number(struct bytes publisher, uint64_t number);

/* These two accept any input. Without a tag, the result is zero. */
struct message_identity identity_tag_decode(struct bytes publisher);
size_t identity_tag_size(struct bytes publisher);
/* What precedes the names: this tag and the timer's. */
struct bytes identity_all_tags(struct bytes publisher);

/* These two make message->publisher a view of `storage`, which has
 * IDENTITY_PUBLISHER_MAX bytes and must not hold it already. */
void identity_tag_set(struct message_parts *message,
                      const struct message_identity *tag, uint8_t *storage);
/* Makes the message keep its id in another body. */
void identity_pin(struct message_parts *message, uint64_t number,
                  uint8_t *storage);

#endif
