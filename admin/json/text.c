#include "admin/json/text.h"

#include <time.h>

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

static bool is_unreserved(uint8_t c)
{
    return (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') ||
           (c >= '0' && c <= '9') || c == '-' || c == '.' || c == '_' ||
           c == '~';
}

void text_encode(struct buf *out, struct bytes in)
{
    for (size_t i = 0; i < in.len; i++) {
        if (is_unreserved(in.p[i])) {
            buf_add_u8(out, in.p[i]);
        } else {
            buf_printf(out, "%%%02X", in.p[i]);
        }
    }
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

/* `digits` digits that must be there. */
static uint64_t take_digits(struct reader *r, size_t digits)
{
    uint64_t n = 0;
    if (!text_number(reader_bytes(r, digits), &n)) {
        r->failed = true;
    }
    return n;
}

static void take_char(struct reader *r, char c)
{
    if (reader_u8(r) != (uint8_t)c) {
        r->failed = true;
    }
}

/* ".5", ".123" and so on, in ms. */
static uint64_t take_fraction(struct reader *r)
{
    uint64_t ms = 0;
    uint64_t unit = 100;
    if (reader_left(r) == 0 || *r->p != '.') {
        return 0;
    }
    (void)reader_u8(r);
    while (reader_left(r) > 0 && *r->p >= '0' && *r->p <= '9') {
        ms += (uint64_t)(reader_u8(r) - '0') * unit;
        unit /= 10;
    }
    return ms;
}

/* Seconds east of Greenwich. */
static int64_t take_zone(struct reader *r)
{
    uint8_t sign = reader_u8(r);
    if (sign == 'Z' || sign == 'z') {
        return 0;
    }
    if (sign != '+' && sign != '-') {
        r->failed = true;
        return 0;
    }
    int64_t hours = (int64_t)take_digits(r, 2);
    take_char(r, ':');
    int64_t seconds = hours * 3600 + (int64_t)take_digits(r, 2) * 60;
    return sign == '+' ? seconds : -seconds;
}

bool text_time(struct bytes in, uint64_t *unix_ms)
{
    if (text_number(in, unix_ms)) {
        return true;
    }
    struct reader r = reader_of(in);
    struct tm tm = {0};
    tm.tm_year = (int)take_digits(&r, 4) - 1900;
    take_char(&r, '-');
    tm.tm_mon = (int)take_digits(&r, 2) - 1;
    take_char(&r, '-');
    tm.tm_mday = (int)take_digits(&r, 2);
    take_char(&r, 'T');
    tm.tm_hour = (int)take_digits(&r, 2);
    take_char(&r, ':');
    tm.tm_min = (int)take_digits(&r, 2);
    take_char(&r, ':');
    tm.tm_sec = (int)take_digits(&r, 2);
    uint64_t fraction = take_fraction(&r);
    int64_t zone = take_zone(&r);
    bool in_range = tm.tm_mon >= 0 && tm.tm_mon < 12 && tm.tm_mday >= 1 &&
                    tm.tm_mday <= 31 && tm.tm_hour < 24 && tm.tm_min < 60 &&
                    tm.tm_sec <= 60;
    if (!reader_done(&r) || !in_range) {
        return false;
    }
    int64_t seconds = (int64_t)timegm(&tm) - zone;
    *unix_ms = (uint64_t)(seconds < 0 ? 0 : seconds) * 1000 + fraction;
    return seconds >= 0;
}

/* ---- query strings */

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
    q->v[q->count++] = (struct query_parameter){
        .name = bytes_of(q->text.data + name_at, value_at - name_at),
        .value = bytes_of(q->text.data + value_at, q->text.len - value_at)};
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
    q->count = 0;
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
