/* Presents messages as the struct sink_batch of a destination. Pure. */
#ifndef BROKER_SINKS_BATCH_H
#define BROKER_SINKS_BATCH_H

#include "broker/sinks/window.h"

/* A struct message_id in hexadecimal, with a terminator. */
#define SINK_ID_SIZE 33u

/* Memory that is reused from batch to batch. Zero-initialized is valid. */
struct sink_batch_buffer {
    struct sink_message *messages;
    struct sink_publisher *publishers;
    struct sink_attempt *attempts;
    char (*ids)[2][SINK_ID_SIZE]; /* the id, and the original one */
    size_t cap;                   /* of those arrays */
    struct sink_property *properties;
    size_t property_count, property_cap;
};

/* The result points into the buffer and the items' messages. `count` is 1 to
 * SINK_BATCH_MAX. */
struct sink_batch sink_batch_build(struct sink_batch_buffer *b,
                                   const struct sink_item *items, size_t count,
                                   bool ordered);
void sink_batch_buffer_close(struct sink_batch_buffer *b);

#endif
