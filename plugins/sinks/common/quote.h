/* Writes JSON strings as Jansson does, without building a value first. Pure. */
#ifndef PLUGINS_SINKS_COMMON_QUOTE_H
#define PLUGINS_SINKS_COMMON_QUOTE_H

#include "base/bytes.h"

/* Both append UTF-8 text: the first without the quotes, the second with them.
 */
void sink_json_escape(struct buf *out, struct bytes text);
void sink_json_quote(struct buf *out, struct bytes text);

#endif
