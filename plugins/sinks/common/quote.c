#include "plugins/sinks/common/quote.h"

#include "base/text.h"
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

void sink_json_escape(struct buf *out, struct bytes text)
{
    text_escape_json(out, text, TEXT_JSON_LETTERS);
}

void sink_json_quote(struct buf *out, struct bytes text)
{
    buf_add_u8(out, '"');
    sink_json_escape(out, text);
    buf_add_u8(out, '"');
}
