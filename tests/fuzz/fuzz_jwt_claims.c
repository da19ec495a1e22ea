/* The payload of a token. The input's first line is the name of a claim, and
 * the rest is the JSON text. */
#include "plugins/jwt/claims.h"

#include <assert.h>

// NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *end = size > 0 ? memchr(data, '\n', size) : NULL;
    if (end == NULL) {
        return 0;
    }
    struct bytes name = bytes_of(data, (size_t)(end - data));
    struct bytes text = bytes_of(end + 1, size - name.len - 1);
    json_t *claims = claims_parse(text);
    json_t *plain = json_loadb((const char *)text.p, text.len, 0, NULL);
    assert(plain == NULL || json_equal(plain, claims));
    const json_t *value = claims_find(claims, name);
    double time_s = 0;
    assert(!claims_read_time(value, &time_s) || json_is_number(value) ||
           json_is_string(value));
    assert(claims_equal(value, bytes_str("true")) || !json_is_true(value));
    json_decref(plain);
    json_decref(claims);
    return 0;
}
