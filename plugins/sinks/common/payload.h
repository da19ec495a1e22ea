/* A payload that is parsed as JSON, and paths to its fields. Pure.
 *
 * Jansson would round a long decimal and refuse a large integer. So it parses a
 * copy in which each number is replaced by its offset in the payload, and a
 * number is always read from there, as text. */
#ifndef PLUGINS_SINKS_COMMON_PAYLOAD_H
#define PLUGINS_SINKS_COMMON_PAYLOAD_H

#include "plugins/sinks/sink.h"

/* Together they bound the parser's stack, and its memory to about 30 MiB. */
#define SINK_PAYLOAD_BYTES_MAX  (1u << 20)
#define SINK_PAYLOAD_DEPTH_MAX  64u     /* nested arrays and objects */
#define SINK_PAYLOAD_VALUES_MAX 100000u /* elements and members, in all */

enum sink_payload_status {
    SINK_PAYLOAD_PARSED,
    SINK_PAYLOAD_NOT_JSON,
    SINK_PAYLOAD_OVER_LIMIT,
};

/* Zero-initialized is empty and valid. */
struct sink_payload {
    struct bytes text; /* borrowed; without the bytes that are ignored */
    json_t *root;      /* NULL unless it is parsed */
};

/* Ignores a byte order mark at the start and NUL bytes at the end. Any other
 * status than SINK_PAYLOAD_PARSED comes with an error, which does not quote the
 * payload. */
enum sink_payload_status sink_payload_parse(struct sink_payload *out,
                                            struct bytes text, char *error);

/* A path is a series of .NAME, [INDEX] and ["NAME"]. An index starts at 0. A
 * name of digits is an index too, if it is applied to an array. There is no
 * escape for '"' or '}' in a name. Of two fields with one name, the last
 * counts. */
bool sink_path_is_valid(struct bytes path);

/* Follows a valid path. Returns NULL if there is no such field. */
const json_t *sink_payload_find(const struct sink_payload *payload,
                                struct bytes path);

/* `node` is a number of this payload. Returns it as the publisher wrote it. */
struct bytes sink_payload_number(const struct sink_payload *payload,
                                 const json_t *node);

/* Appends a node of this payload as JSON on one line. */
void sink_payload_write(struct buf *out, const struct sink_payload *payload,
                        const json_t *node);

void sink_payload_close(struct sink_payload *payload);

#endif
