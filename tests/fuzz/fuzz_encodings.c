/* The input as data and as text for Base64, percent-encoding and UTF-8. Each
 * encoding must survive a round trip, and Jansson must agree about UTF-8. */
#include "admin/json/text.h"
#include "base/base64.h"
#include "base/mem.h"
#include "base/percent.h"
#include "base/utf8.h"
#include "broker/mqtt/topic.h"

#include <assert.h>
#include <jansson.h>

// NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_base64_data(struct bytes data, bool padded)
{
    struct buf text = {0};
    uint8_t *back = mem_alloc(data.len + 1);
    base64_encode(&text, data, padded);
    const ssize_t size =
        base64_decode_exact(back, data.len, buf_bytes(&text), padded);
    assert(size >= 0 && bytes_equal(bytes_of(back, (size_t)size), data));
    mem_free(back);
    buf_close(&text);
}

static void check_base64_text(struct bytes text, bool padded)
{
    uint8_t data[64];
    struct buf lenient = {0};
    struct buf again = {0};
    const bool accepted = base64_decode(&lenient, text);
    const ssize_t size = base64_decode_exact(data, sizeof data, text, padded);
    assert(accepted || lenient.len == 0);
    if (size >= 0) {
        const struct bytes exact = bytes_of(data, (size_t)size);
        base64_encode(&again, exact, padded);
        assert(bytes_equal(buf_bytes(&again), text));
        assert(!padded || bytes_equal(buf_bytes(&lenient), exact));
    }
    buf_close(&lenient);
    buf_close(&again);
}

static void check_percent(struct bytes data, enum percent_keep keep)
{
    struct buf text = {0};
    struct buf back = {0};
    percent_encode(&text, data, keep);
    const bool decoded = text_decode(&back, buf_bytes(&text), false);
    assert(decoded && bytes_equal(buf_bytes(&back), data));
    buf_close(&text);
    buf_close(&back);
}

static void check_utf8(struct bytes text)
{
    const char *chars = text.len > 0 ? (const char *)text.p : "";
    json_t *string = json_stringn(chars, text.len);
    assert(utf8_well_formed(text) == (string != NULL));
    assert(utf8_valid(text) ==
           (string != NULL && memchr(chars, 0, text.len) == NULL));
    json_decref(string);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes input = bytes_of(data, size);
    check_base64_data(input, true);
    check_base64_data(input, false);
    check_base64_text(input, true);
    check_base64_text(input, false);
    check_percent(input, PERCENT_KEEP_UNRESERVED);
    check_percent(input, PERCENT_KEEP_HEADER);
    check_utf8(input);
    return 0;
}
