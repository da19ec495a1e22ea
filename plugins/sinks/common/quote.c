#include "plugins/sinks/common/quote.h"

#include "base/text.h"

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
