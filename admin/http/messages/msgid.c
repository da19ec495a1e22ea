#include "admin/http/messages/msgid.h"

#include "broker/state/history/history_json.h"

bool msgid_parse(struct request *q, struct bytes text, uint64_t *id)
{
    bool valid = text.len == HISTORY_ID_DIGITS ||
                 text.len == (size_t)2 * HISTORY_ID_DIGITS;
    for (size_t at = 0; valid && at < text.len; at += HISTORY_ID_DIGITS) {
        valid = text_hex(bytes_of(text.p + at, HISTORY_ID_DIGITS), id);
    }
    if (!valid) {
        request_error(q, 400, "BAD_REQUEST",
                      "invalid msgid \"%s\"; use the 16 or 32 hexadecimal "
                      "digits that the API or a sink shows",
                      BYTES_TEXT(text));
    }
    return valid;
}
