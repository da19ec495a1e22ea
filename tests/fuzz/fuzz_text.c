/* Outside text: the input is decoded as a file, escaped, and written as a JSON
 * log line, which a JSON parser must accept. */
#include "base/log_json.h"
#include "base/text.h"

#include <assert.h>
#include <jansson.h>

// NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_log_line(const char *text)
{
    char line[LOG_JSON_SIZE_MIN];
    struct log_event event = {.level = "info",
                              .module = "fuzz",
                              .node = text,
                              .format =
                                  "client=\"%s\" count=%d: user=%s node=%u",
                              .text = text};
    size_t len = log_json_format(line, sizeof line, &event);
    json_t *object = json_loadb(
        line, len, JSON_REJECT_DUPLICATES | JSON_DECODE_INT_AS_REAL, NULL);
    assert(json_is_string(json_object_get(object, "message")));
    json_decref(object);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf decoded = {0};
    (void)text_decode_file(&decoded, bytes_of(data, size));
    assert(decoded.len == 0 || memchr(decoded.data, '\r', decoded.len) == NULL);
    struct buf once = {0};
    struct buf twice = {0};
    text_escape(&once, buf_bytes(&decoded));
    text_escape(&twice, buf_bytes(&once));
    assert(bytes_equal(buf_bytes(&once), buf_bytes(&twice)));
    buf_add_u8(&once, 0);
    check_log_line((const char *)once.data);
    buf_close(&decoded);
    buf_close(&once);
    buf_close(&twice);
    return 0;
}
