/* UTF-8 (RFC 3629). Pure. */
#ifndef BROKER_BASE_UTF8_H
#define BROKER_BASE_UTF8_H

#include "base/bytes.h"

#include <stddef.h>
#include <stdint.h>

/* Returns the length of the character at `p`, where `left` >= 1 bytes are
 * available, or 0 if it is malformed (table 3-7 of Unicode). It is inline
 * because every topic of every packet is checked with it. */
static inline size_t utf8_character(const uint8_t *p, size_t left)
{
    if (p[0] < 0x80) {
        return 1;
    }
    const size_t size = p[0] < 0xE0 ? 2 : p[0] < 0xF0 ? 3 : 4;
    if (p[0] < 0xC2 || p[0] > 0xF4 || left < size) {
        return 0;
    }
    /* The second byte excludes overlong forms, surrogates and what lies above
     * U+10FFFF. */
    const uint8_t low = p[0] == 0xE0 ? 0xA0 : p[0] == 0xF0 ? 0x90 : 0x80;
    const uint8_t high = p[0] == 0xED ? 0x9F : p[0] == 0xF4 ? 0x8F : 0xBF;
    if (p[1] < low || p[1] > high) {
        return 0;
    }
    for (size_t i = 2; i < size; i++) {
        if ((p[i] & 0xC0U) != 0x80) {
            return 0;
        }
    }
    return size;
}

/* Decodes a character, whose `len` is what utf8_character() has returned. */
uint32_t utf8_code_point(const uint8_t *p, size_t len);

/* Accepts U+0000, which MQTT's utf8_valid() does not. */
bool utf8_well_formed(struct bytes text);

/* Returns `text` without a byte order mark at its start. */
struct bytes utf8_without_bom(struct bytes text);

/* Returns the longest start of `text` that has at most `max` bytes and is not
 * followed by a continuation byte, so it splits no character. The text may be
 * invalid. Apply uses this, so a different result needs a new feature level. */
struct bytes utf8_truncate(struct bytes text, size_t max);

#endif
