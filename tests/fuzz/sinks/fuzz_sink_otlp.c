/* A history record, which is also read as a collector's response. A record is
 * either refused with an error, or gives a request with exactly one valid span.
 */
#include "plugins/sinks/otlp/span.h"

#include <assert.h>
#include <stdlib.h>

/* NOLINTNEXTLINE(readability-identifier-naming): libFuzzer's name */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_id(const char *id, size_t digits)
{
    assert(strlen(id) == digits && strspn(id, "0123456789abcdef") == digits);
    assert(strspn(id, "0") < digits);
}

static void check_request(struct bytes text)
{
    const char *trace = NULL;
    const char *span = NULL;
    const char *parent = NULL;
    const char *start = NULL;
    const char *end = NULL;
    json_t *request = json_loadb((const char *)text.p, text.len,
                                 JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, NULL);
    int status =
        json_unpack(request, "{s[{s[{s[{ss ss s?s ss ss}!]}!]}!]}",
                    "resourceSpans", "scopeSpans", "spans", "traceId", &trace,
                    "spanId", &span, "parentSpanId", &parent,
                    "startTimeUnixNano", &start, "endTimeUnixNano", &end);
    assert(status == 0);
    check_id(trace, 32);
    check_id(span, 16);
    if (parent != NULL) {
        check_id(parent, 16);
    }
    assert(strtoull(start, NULL, 10) <= strtoull(end, NULL, 10));
    json_decref(request);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char error[SINK_ERROR_SIZE] = "";
    const struct sink_message message = {.payload = bytes_of(data, size)};
    struct buf request = {0};
    otlp_request_begin(&request, "\"");
    if (otlp_span_write(&request, &message, 1, error) == 0) {
        buf_add_str(&request, OTLP_REQUEST_END);
        check_request(buf_bytes(&request));
    } else {
        assert(error[0] != '\0');
    }
    (void)otlp_response_has_rejections(message.payload);
    buf_close(&request);
    return 0;
}
