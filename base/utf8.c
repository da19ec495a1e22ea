#include "base/utf8.h"

#include <assert.h>

uint32_t utf8_code_point(const uint8_t *p, size_t len)
{
    assert(len >= 1 && len <= 4);
    uint32_t point = len == 1 ? p[0] : p[0] & (0x7FU >> len);
    for (size_t i = 1; i < len; i++) {
        point = point << 6 | (p[i] & 0x3FU);
    }
    return point;
}

bool utf8_well_formed(struct bytes text)
{
    size_t len = 1;
    for (size_t at = 0; at < text.len && len > 0; at += len) {
        len = utf8_character(text.p + at, text.len - at);
    }
    return len > 0;
}

struct bytes utf8_without_bom(struct bytes text)
{
    return text.len >= 3 && memcmp(text.p, "\xEF\xBB\xBF", 3) == 0
               ? bytes_of(text.p + 3, text.len - 3)
               : text;
}

struct bytes utf8_truncate(struct bytes text, size_t max)
{
    if (text.len <= max) {
        return text;
    }
    while (max > 0 && (text.p[max] & 0xC0U) == 0x80U) {
        max--;
    }
    return bytes_of(text.p, max);
}
