/* Rewrites the numbers in JSON text. Jansson reads a decimal into a double, and
 * writes 19.99 back as 19.989999999999998. Pure. */
#ifndef PLUGINS_SINKS_COMMON_DECIMALS_H
#define PLUGINS_SINKS_COMMON_DECIMALS_H

#include "base/bytes.h"

#include <jansson.h>

/* `at` is the opening quote. Returns the position after the closing one. */
size_t decimals_skip_string(struct bytes text, size_t at);

/* Appends the replacement of `number`, which points into the text. */
typedef void decimals_replace_fn(struct buf *out, struct bytes number,
                                 const void *ctx);
/* Appends `text`, which need not be valid JSON, with each number replaced. */
void decimals_rewrite(struct buf *out, struct bytes text,
                      decimals_replace_fn *replace, const void *ctx);
/* Parses the text with each number replaced by its offset. NULL if invalid. */
json_t *decimals_load_offsets(struct bytes text);

/* Does the value contain a number with a fraction or an exponent? */
bool decimals_occur_in(const json_t *value);
/* Appends as few digits as identify the double. */
void decimals_write(struct buf *out, double value);
/* Like json_dumps(), with the numbers of decimals_write(). */
char *decimals_dump(const json_t *value, size_t flags);

#endif
