/* An application message: immutable, reference counted, one allocation. The
 * only object that several threads hold; everything else has one owner.
 *
 *   wire[]:  topic | properties | payload      (lengths in the header)
 *
 * `properties` holds only what is forwarded unchanged (payload format, content
 * type, response topic, correlation data, user properties) in MQTT 5.0
 * encoding, without a length; expiry, aliases and subscription ids are per
 * delivery. The same bytes go into the log, the links and the receivers'
 * buffers.
 *
 * A message for a sink also names its publisher, after the payload. No receiver
 * is sent that part. It needs machine level 3. A step's tag (step_tag.h) comes
 * last. */
#ifndef BROKER_MQTT_MESSAGE_H
#define BROKER_MQTT_MESSAGE_H

#include "base/bytes.h"
#include "broker/mqtt/packet.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

struct message {
    _Atomic uint32_t refs;
    uint32_t payload_len;
    uint32_t properties_len;
    uint16_t topic_len;
    uint8_t qos;     /* as published */
    bool retain : 1; /* as published */
    /* A bit, because the struct's size counts towards replicated limits. */
    bool has_publisher : 1;
    bool has_step_tag : 1;
    uint64_t origin; /* registry id of the publishing client, 0: none (API) */
    uint64_t published_ms; /* cluster time of acceptance */
    uint64_t expires_ms;   /* cluster time; 0: never */
    uint8_t wire[];
};

/* What a message is made from; everything is copied. */
struct message_parts {
    struct bytes topic;
    struct bytes properties; /* filtered list, see message_properties() */
    struct bytes payload;
    struct bytes publisher; /* from message_publisher_encode(), or empty */
    struct bytes step_tag;  /* from step_tag_encode(), or empty */
    uint8_t qos;
    bool retain;
    uint64_t origin;
    uint64_t published_ms;
    uint64_t expires_ms;
};

/* One reference for the caller. */
struct message *message_create(const struct message_parts *parts);
struct message *message_ref(struct message *m);
void message_unref(struct message *m); /* accepts NULL */

static inline struct bytes message_topic(const struct message *m)
{
    return bytes_of(m->wire, m->topic_len);
}
static inline struct bytes message_properties(const struct message *m)
{
    return bytes_of(m->wire + m->topic_len, m->properties_len);
}
static inline struct bytes message_payload(const struct message *m)
{
    return bytes_of(m->wire + m->topic_len + m->properties_len, m->payload_len);
}
/* Empty if it is unknown. It is stored after a length of two bytes. */
static inline struct bytes message_publisher(const struct message *m)
{
    if (!m->has_publisher) {
        return (struct bytes){0};
    }
    const uint8_t *p = message_payload(m).p + m->payload_len;
    return bytes_of(p + 2, (size_t)p[0] << 8 | p[1]);
}
/* Empty if it has none. It is stored after a length of one byte. */
static inline struct bytes message_step_tag(const struct message *m)
{
    if (!m->has_step_tag) {
        return (struct bytes){0};
    }
    const uint8_t *p = message_payload(m).p + m->payload_len +
                       (m->has_publisher ? 2 + message_publisher(m).len : 0);
    return bytes_of(p + 1, p[0]);
}
/* Views into the message. */
static inline struct message_parts message_parts_of(const struct message *m)
{
    return (struct message_parts){.topic = message_topic(m),
                                  .properties = message_properties(m),
                                  .payload = message_payload(m),
                                  .publisher = message_publisher(m),
                                  .step_tag = message_step_tag(m),
                                  .qos = m->qos,
                                  .retain = m->retain,
                                  .origin = m->origin,
                                  .published_ms = m->published_ms,
                                  .expires_ms = m->expires_ms};
}
/* Memory that the message takes, for byte limits. A step's tag does not count,
 * so that the history makes no queue or stream reach its limit sooner. */
static inline size_t message_size(const struct message *m)
{
    return sizeof(*m) + m->topic_len + m->properties_len + m->payload_len +
           (m->has_publisher ? 2 + message_publisher(m).len : 0);
}
/* The message_size() of the message that these parts make. */
static inline size_t message_parts_size(const struct message_parts *parts)
{
    return sizeof(struct message) + parts->topic.len + parts->properties.len +
           parts->payload.len +
           (parts->publisher.len > 0 ? 2 + parts->publisher.len : 0);
}

#define MESSAGE_NAME_MAX      1024u /* bytes of a client id or a user name */
#define MESSAGE_PUBLISHER_MAX (2 + 2 * MESSAGE_NAME_MAX)
/* Writes at most MESSAGE_PUBLISHER_MAX bytes to `out`, and returns a view of
 * them. A longer name than MESSAGE_NAME_MAX is left out. */
struct bytes message_publisher_encode(uint8_t *out, struct bytes client_id,
                                      struct bytes username);
/* An unknown name is empty. Accepts any input. */
void message_publisher_decode(struct bytes publisher, struct bytes *client_id,
                              struct bytes *username);

/* Appends the forwardable part of a PUBLISH's or will's property list. */
void message_filter_properties(struct buf *out, const struct properties *p);

/* One flat form for log commands, mesh frames and rows. */
void message_encode(struct buf *out, const struct message *m);
void message_parts_encode(struct buf *out, const struct message_parts *parts);
/* Reads a publisher that is stored as a blob. An empty or oversized one fails
 * the reader. */
struct bytes message_publisher_read(struct reader *r);
/* Decodes into views (no copy): parts point into the reader's input. Returns 0
 * or ERR_CORRUPT. */
int message_decode(struct message_parts *out, struct reader *r);

/* How one receiver gets it. */
struct message_delivery {
    int version; /* enum mqtt_version */
    uint8_t qos; /* effective */
    bool dup;
    bool retain;
    uint16_t id;                      /* packet id, 0 at QoS 0 */
    const uint32_t *subscription_ids; /* 5.0 only */
    size_t subscription_id_count;
    uint64_t now_ms; /* cluster time: for the remaining expiry */
    /* The receiver's own name of the topic instead of the message's: not longer
     * than that; empty with an alias that it knows. */
    bool named;
    struct bytes topic;
    uint16_t alias; /* 5.0 only; 0: none */
};
/* Size of the PUBLISH in bytes, fixed header included. */
size_t message_publish_size(const struct message *m,
                            const struct message_delivery *d);
/* Appends the PUBLISH. */
void message_publish_encode(struct buf *out, const struct message *m,
                            const struct message_delivery *d);

#endif
