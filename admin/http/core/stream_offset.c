#include "admin/http/core/stream_offset.h"

#include "base/time/calendar.h"
#include "broker/mqtt/stream_filter.h"

/* A shorter number is a UNIX time in seconds or milliseconds. */
#define TS_DIGITS_MIN 15u
/* Allows for the clock of the caller. */
#define FUTURE_MAX_MS UNITS_MINUTE_MS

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

bool stream_offset_check_start(struct request *q, uint64_t offset)
{
    if (offset / 1000 <= q->now_ms + FUTURE_MAX_MS ||
        offset / 1000 <= calendar_current().peak_ms + FUTURE_MAX_MS) {
        return true;
    }
    request_error(q, 400, "BAD_REQUEST",
                  "offset is in the future, so the reader would miss new "
                  "messages; use latest to move it to the end");
    return false;
}
