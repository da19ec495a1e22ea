#include "base/percent.h"

static bool is_kept(uint8_t c, enum percent_keep keep)
{
    if (keep == PERCENT_KEEP_UNRESERVED) {
        return (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') ||
               (c >= '0' && c <= '9') || c == '-' || c == '.' || c == '_' ||
               c == '~';
    }
    return c > ' ' && c < 0x7F &&
           c != (keep == PERCENT_KEEP_HEADER ? '%' : '#');
}

void percent_encode(struct buf *out, struct bytes text, enum percent_keep keep)
{
    for (size_t i = 0; i < text.len; i++) {
        if (is_kept(text.p[i], keep)) {
            buf_add_u8(out, text.p[i]);
        } else {
            buf_printf(out, "%%%02X", text.p[i]);
        }
    }
}
