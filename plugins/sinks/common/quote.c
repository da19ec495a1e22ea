#include "plugins/sinks/common/quote.h"

#include "base/utf8.h"

bool sink_is_utf8(struct bytes text)
{
    for (size_t i = 0; i < text.len;) {
        size_t length =
            text.p[i] < 0x80 ? 1 : utf8_character(text.p + i, text.len - i);
        if (length == 0) {
            return false;
        }
        i += length;
    }
    return true;
}

static void add_escape(struct buf *out, uint8_t c)
{
    static const char letters[] = {
        ['\b'] = 'b', ['\t'] = 't', ['\n'] = 'n', ['\f'] = 'f',
        ['\r'] = 'r', ['"'] = '"',  ['\\'] = '\\'};
    if (letters[c] != 0) {
        buf_add(out, (const char[]){'\\', letters[c]}, 2);
    } else {
        buf_printf(out, "\\u%04X", c);
    }
}

void sink_json_escape(struct buf *out, struct bytes text)
{
    size_t start = 0;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.p[i];
        if (c < ' ' || c == '"' || c == '\\') {
            buf_add(out, text.p + start, i - start);
            add_escape(out, c);
            start = i + 1;
        }
    }
    if (start < text.len) {
        buf_add(out, text.p + start, text.len - start);
    }
}

void sink_json_quote(struct buf *out, struct bytes text)
{
    buf_add_u8(out, '"');
    sink_json_escape(out, text);
    buf_add_u8(out, '"');
}
