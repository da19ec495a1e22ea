#include "base/base64.h"

#include <assert.h>
#include <openssl/evp.h>

#define INPUT_MAX ((size_t)1 << 30) /* OpenSSL counts in int */

static struct bytes without_padding(struct bytes text)
{
    for (int i = 0; i < 2 && text.len > 0 && text.p[text.len - 1] == '='; i++) {
        text.len--;
    }
    return text;
}

void base64_encode(struct buf *out, struct bytes data, bool padded)
{
    assert(data.len < INPUT_MAX);
    uint8_t *text = buf_reserve(out, (data.len + 2) / 3 * 4 + 1);
    const size_t len = (size_t)EVP_EncodeBlock(text, data.p, (int)data.len);
    out->len += padded ? len : without_padding(bytes_of(text, len)).len;
}

/* OpenSSL would also accept white space at either end, and '=' anywhere. */
static bool are_digits(struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t c = text.p[i];
        if ((c < 'A' || c > 'Z') && (c < 'a' || c > 'z') &&
            (c < '0' || c > '9') && c != '+' && c != '/') {
            return false;
        }
    }
    return true;
}

/* `digits` has no padding. With `exact`, its unused bits must be zero. */
static ssize_t decode(uint8_t *out, size_t capacity, struct bytes digits,
                      bool exact)
{
    assert(digits.len < INPUT_MAX);
    const size_t rest = digits.len % 4;
    const size_t whole = digits.len - rest;
    const size_t size = digits.len * 3 / 4;
    if (rest == 1 || size > capacity || !are_digits(digits)) {
        return -1;
    }
    if (whole > 0) {
        (void)EVP_DecodeBlock(out, digits.p, (int)whole);
    }
    if (rest > 0) {
        uint8_t group[4] = {'A', 'A', 'A', 'A'};
        uint8_t last[3] = {0};
        memcpy(group, digits.p + whole, rest);
        (void)EVP_DecodeBlock(last, group, sizeof group);
        if (exact && last[rest - 1] != 0) {
            return -1;
        }
        memcpy(out + whole / 4 * 3, last, rest - 1);
    }
    return (ssize_t)size;
}

bool base64_decode(struct buf *out, struct bytes text)
{
    if (text.len == 0 || text.len % 4 != 0) {
        return text.len == 0;
    }
    const size_t capacity = text.len / 4 * 3;
    const ssize_t size = decode(buf_reserve(out, capacity), capacity,
                                without_padding(text), false);
    out->len += size > 0 ? (size_t)size : 0;
    return size >= 0;
}

ssize_t base64_decode_exact(uint8_t *out, size_t capacity, struct bytes text,
                            bool padded)
{
    if (padded && text.len % 4 != 0) {
        return -1;
    }
    return decode(out, capacity, padded ? without_padding(text) : text, true);
}
