#include "admin/json/text.h"

#include "base/mem.h"
#include "base/percent.h"

static int hex_digit(uint8_t c)
{
    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    if (c >= 'a' && c <= 'f') {
        return c - 'a' + 10;
    }
    return c >= 'A' && c <= 'F' ? c - 'A' + 10 : -1;
}

bool text_decode(struct buf *out, struct bytes in, bool plus)
{
    for (size_t i = 0; i < in.len; i++) {
        uint8_t c = in.p[i];
        if (c == '%') {
            int high = i + 2 < in.len ? hex_digit(in.p[i + 1]) : -1;
            int low = i + 2 < in.len ? hex_digit(in.p[i + 2]) : -1;
            if (high < 0 || low < 0) {
                return false;
            }
            c = (uint8_t)(high << 4 | low);
            i += 2;
        } else if (c == '+' && plus) {
            c = ' ';
        }
        buf_add_u8(out, c);
    }
    return true;
}

void text_encode(struct buf *out, struct bytes in)
{
    percent_encode(out, in, PERCENT_KEEP_UNRESERVED);
}

bool text_number(struct bytes in, uint64_t *out)
{
    uint64_t n = 0;
    for (size_t i = 0; i < in.len; i++) {
        if (in.p[i] < '0' || in.p[i] > '9' || n > UINT64_MAX / 100) {
            return false;
        }
        n = n * 10 + (uint64_t)(in.p[i] - '0');
    }
    *out = n;
    return in.len > 0;
}

bool text_hex(struct bytes in, uint64_t *out)
{
    uint64_t n = 0;
    for (size_t i = 0; i < in.len; i++) {
        int digit = hex_digit(in.p[i]);
        if (digit < 0) {
            return false;
        }
        n = n << 4 | (uint64_t)digit;
    }
    *out = n;
    return in.len > 0 && in.len <= 16;
}

/* ---- times */
int text_parse_time(struct bytes in, uint64_t now_ms, uint64_t *unix_ms,
                    char error[UNITS_ERROR_SIZE])
{
    static const size_t zone = sizeof "+08:00" - 1;
    static const size_t minutes = sizeof "2030-01-02T03:04" - 1;
    struct buf text = {0};
    uint64_t seconds = 0;
    buf_add(&text, in.p, in.len);
    /* A '+' that was not percent-encoded arrives as a space. */
    if (in.len > 0 && in.p[0] == ' ') {
        text.data[0] = '+';
    } else if (in.len >= minutes + zone && in.p[in.len - zone] == ' ') {
        text.data[in.len - zone] = '+';
    }
    if (text.len > 0 && text.data[0] == '+' &&
        text_number(bytes_of(text.data + 1, text.len - 1), &seconds)) {
        buf_add_u8(&text, 's');
    }
    int rc = units_parse_time(buf_bytes(&text), now_ms, unix_ms, error);
    buf_close(&text);
    return rc;
}

/* ---- query strings */

void query_add(struct query *q, struct bytes name, struct bytes value)
{
    q->v = mem_grow(q->v, &q->capacity, q->count + 1, sizeof *q->v);
    q->v[q->count++] = (struct query_parameter){.name = name, .value = value};
}

static bool holds_filter(struct bytes name)
{
    return bytes_equal_str(name, "topic") || bytes_equal_str(name, "group") ||
           bytes_equal_str(name, "like_subscription");
}

/* curl does not encode a '+'. So in the `decoded` form of `encoded`, a space
 * that was a '+' and is a whole level becomes the wildcard again. Beside a %2F
 * it stays a space: a program that encodes the '/' writes a plus as %2B. */
static void restore_wildcards(uint8_t *decoded, size_t len, struct bytes encoded)
{
    const uint8_t *source = encoded.p;
    for (size_t i = 0; i < len; i++) {
        if (*source == '+' && (i == 0 || source[-1] == '/') &&
            (i + 1 == len || source[1] == '/')) {
            decoded[i] = '+';
        }
        source += *source == '%' ? strlen("%00") : 1;
    }
}

static bool add_parameter(struct query *q, struct bytes part)
{
    const uint8_t *eq = part.len == 0 ? NULL : memchr(part.p, '=', part.len);
    size_t name_len = eq == NULL ? part.len : (size_t)(eq - part.p);
    struct bytes value = eq == NULL ? bytes_of(part.p + part.len, 0)
                                    : bytes_of(eq + 1, part.len - name_len - 1);
    size_t name_at = q->text.len;
    if (q->count == QUERY_PARAMETERS_MAX ||
        !text_decode(&q->text, bytes_of(part.p, name_len), true)) {
        return false;
    }
    size_t value_at = q->text.len;
    if (!text_decode(&q->text, value, true)) {
        return false;
    }
    const struct bytes name =
        bytes_of(q->text.data + name_at, value_at - name_at);
    const size_t len = q->text.len - value_at;
    if (holds_filter(name)) {
        restore_wildcards(q->text.data + value_at, len, value);
    }
    query_add(q, name, bytes_of(q->text.data + value_at, len));
    return true;
}

bool query_parse(struct query *out, struct bytes text)
{
    /* Decoding never makes text longer: what points into it stays. */
    (void)buf_reserve(&out->text, text.len + 1);
    size_t from = 0;
    for (size_t i = 0; i <= text.len; i++) {
        if (i < text.len && text.p[i] != '&') {
            continue;
        }
        if (i > from &&
            !add_parameter(out, bytes_of(text.p + from, i - from))) {
            return false;
        }
        from = i + 1;
    }
    return true;
}

void query_close(struct query *q)
{
    buf_close(&q->text);
    mem_free(q->v);
    *q = (struct query){0};
}

bool query_allows(const struct query *q, const char *name, struct bytes value)
{
    bool given = false;
    for (size_t i = 0; i < q->count; i++) {
        if (bytes_equal_str(q->v[i].name, name)) {
            if (bytes_equal(q->v[i].value, value)) {
                return true;
            }
            given = true;
        }
    }
    return !given;
}

struct bytes query_get(const struct query *q, const char *name)
{
    for (size_t i = 0; i < q->count; i++) {
        if (bytes_equal_str(q->v[i].name, name)) {
            return q->v[i].value;
        }
    }
    return (struct bytes){0};
}
