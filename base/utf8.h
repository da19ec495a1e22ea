/* UTF-8 (RFC 3629). Pure. */
#ifndef BROKER_BASE_UTF8_H
#define BROKER_BASE_UTF8_H

#include "base/bytes.h"

#include <stddef.h>
#include <stdint.h>

/* How long the character at p is, of which `left` bytes follow (1 at least); 0:
 * it is none. */
size_t utf8_character(const uint8_t *p, size_t left);

/* Returns the longest start of `text` that has at most `max` bytes and is not
 * followed by a continuation byte, so it splits no character. The text may be
 * invalid. Apply uses this, so a different result needs a new feature level. */
struct bytes utf8_truncate(struct bytes text, size_t max);

#endif
