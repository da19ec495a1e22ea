/* UTF-8 (RFC 3629). Pure. */
#ifndef BROKER_BASE_UTF8_H
#define BROKER_BASE_UTF8_H

#include <stddef.h>
#include <stdint.h>

/* How long the character at p is, of which `left` bytes follow (1 at least); 0:
 * it is none. */
size_t utf8_character(const uint8_t *p, size_t left);

#endif
