#include "base/utf8.h"

#include <stdbool.h>

size_t utf8_character(const uint8_t *p, size_t left)
{
    size_t n = p[0] < 0x80                    ? 1
               : p[0] >= 0xC2 && p[0] <= 0xDF ? 2
               : p[0] >= 0xE0 && p[0] <= 0xEF ? 3
               : p[0] >= 0xF0 && p[0] <= 0xF4 ? 4
                                              : 0;
    if (n > left) {
        return 0;
    }
    for (size_t i = 1; i < n; i++) {
        if ((p[i] & 0xC0) != 0x80) {
            return 0;
        }
    }
    bool wrong = (p[0] == 0xE0 && p[1] < 0xA0) ||
                 (p[0] == 0xED && p[1] > 0x9F) ||
                 (p[0] == 0xF0 && p[1] < 0x90) || (p[0] == 0xF4 && p[1] > 0x8F);
    return wrong ? 0 : n;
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
