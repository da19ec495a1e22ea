/* JSON numbers as text. They are never converted, so they lose no digits.
 * Pure. */
#ifndef PLUGINS_SINKS_COMMON_NUMBER_H
#define PLUGINS_SINKS_COMMON_NUMBER_H

#include "base/bytes.h"

/* The length of the number at the start of `text`; 0 without a number. */
size_t sink_number_length(struct bytes text);

/* Is `text` one number, apart from white space around it and NUL bytes after
 * it? Sets `number` to the text without those. */
bool sink_number_read(struct bytes text, struct bytes *number);

/* Has the number neither a fraction nor an exponent? */
bool sink_number_is_integer(struct bytes number);

/* Returns -1, 0 or 1. The result is exact for exponents of up to 15 digits. */
int sink_number_compare(struct bytes left, struct bytes right);

#endif
