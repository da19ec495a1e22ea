/* How a subscription names a stream, and where it starts:
 *
 *   $stream/NAME[;offset=OFFSET][/FILTER]
 *
 * It may follow `$share/GROUP/`. Pure. */
#ifndef BROKER_MQTT_STREAM_FILTER_H
#define BROKER_MQTT_STREAM_FILTER_H

#include "base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

#define STREAM_TOPIC    "$stream"
#define STREAM_NAME_MAX 64U /* bytes */
/* With a stream's name: the group that stores its messages. */
#define STREAM_GROUP_PREFIX "$stream."
/* The built-in stream. */
#define STREAM_HISTORY "avocet.history"

/* User properties: of SUBSCRIBE, and two of deliveries. */
#define STREAM_PROPERTY_OFFSET  "stream-offset"
#define STREAM_PROPERTY_TS      "ts"
#define STREAM_PROPERTY_SKIPPED "stream-skipped"

/* An offset is one of these, or else a UNIX time in microseconds. */
#define STREAM_LATEST   UINT64_C(0)
#define STREAM_EARLIEST UINT64_C(1)

/* All are views into the parsed text. */
struct stream_filter {
    struct bytes name;
    struct bytes option; /* `;offset=OFFSET`; empty if it is absent */
    struct bytes topics; /* FILTER; empty: all */
    uint64_t offset;
};

/* 1 to STREAM_NAME_MAX letters, digits, '_', '.' or '-'. */
bool stream_name_valid(struct bytes name);
/* Accepts "earliest", "latest", or a UNIX time of at most 16 digits: seconds if
 * it has 10, milliseconds if it has 13, otherwise microseconds. */
bool stream_offset_parse(uint64_t *out, struct bytes text);
/* Reads STREAM_PROPERTY_OFFSET from a valid property list; STREAM_LATEST if it
 * is absent. False if it is malformed or repeated. */
bool stream_offset_of(uint64_t *out, struct bytes properties);

/* Is STREAM_TOPIC the first level, whether the rest is valid or not? */
bool stream_is_named_by(struct bytes filter);
/* `filter` has no `$share/GROUP/`. False unless it has the form above. */
bool stream_filter_parse(struct stream_filter *out, struct bytes filter);

#endif
