#include "admin/http/streams/offset.h"

#include "broker/mqtt/stream_filter.h"

/* A shorter number is a UNIX time in seconds or milliseconds. */
#define TS_DIGITS_MIN 15u

bool stream_offset_read(struct request *q, struct bytes text, uint64_t *out)
{
    char error[UNITS_ERROR_SIZE];
    uint64_t number = 0;
    uint64_t unix_ms = 0;
    bool is_short = text.len < TS_DIGITS_MIN && text_number(text, &number);
    if (!is_short && stream_offset_parse(out, text)) {
        return true;
    }
    if (text_parse_time(text, q->now_ms, &unix_ms, error) != 0) {
        request_error(q, 400, "BAD_REQUEST",
                      "offset must be earliest, latest, the ts of a message or "
                      "a time: %s",
                      error);
        return false;
    }
    *out = unix_ms > 0 ? unix_ms * 1000 : STREAM_EARLIEST;
    return true;
}
