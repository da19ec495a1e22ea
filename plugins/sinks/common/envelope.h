/* The JSON form of a message. Pure. */
#ifndef PLUGINS_SINKS_COMMON_ENVELOPE_H
#define PLUGINS_SINKS_COMMON_ENVELOPE_H

#include "plugins/sinks/sink.h"

/* Appends the message as an object. A payload that is not UTF-8 is in base64.
 */
void sink_envelope_write(struct buf *out, const struct sink_message *message,
                         const char *original_id);

/* Appends the user properties as an array of {"name", "value"} objects. */
void sink_envelope_write_properties(struct buf *out,
                                    const struct sink_message *message);

#endif
