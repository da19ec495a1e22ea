#include "plugins/sinks/common/number.h"

#include <assert.h>

#define EXPONENT_MAX INT64_C(1000000000000000)

static bool has(struct bytes text, size_t at, char c)
{
    return at < text.len && text.p[at] == (uint8_t)c;
}

static size_t skip_digits(struct bytes text, size_t at)
{
    while (at < text.len && text.p[at] >= '0' && text.p[at] <= '9') {
        at++;
    }
    return at;
}

size_t sink_number_length(struct bytes text)
{
    size_t start = has(text, 0, '-') ? 1 : 0;
    size_t end = has(text, start, '0') ? start + 1 : skip_digits(text, start);
    if (end == start) {
        return 0;
    }
    if (has(text, end, '.') && skip_digits(text, end + 1) > end + 1) {
        end = skip_digits(text, end + 1);
    }
    if (has(text, end, 'e') || has(text, end, 'E')) {
        bool sign = has(text, end + 1, '+') || has(text, end + 1, '-');
        size_t digits = end + (sign ? 2 : 1);
        if (skip_digits(text, digits) > digits) {
            end = skip_digits(text, digits);
        }
    }
    return end;
}

static bool is_space(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

bool sink_number_read(struct bytes text, struct bytes *number)
{
    while (text.len > 0 && is_space(text.p[0])) {
        text = bytes_of(text.p + 1, text.len - 1);
    }
    while (text.len > 0 &&
           (is_space(text.p[text.len - 1]) || text.p[text.len - 1] == '\0')) {
        text.len--;
    }
    *number = text;
    return text.len > 0 && sink_number_length(text) == text.len;
}

bool sink_number_is_integer(struct bytes number)
{
    return skip_digits(number, has(number, 0, '-') ? 1 : 0) == number.len;
}

/* The value is sign * 0.DIGITS * 10^exponent. */
struct decimal {
    int sign;            /* 0 for zero */
    struct bytes digits; /* the first is not '0'; may contain the point */
    int64_t exponent;
};

/* `at` is the position after the 'e'. */
static int64_t exponent_of(struct bytes number, size_t at)
{
    bool negative = has(number, at, '-');
    int64_t value = 0;
    at += negative || has(number, at, '+') ? 1 : 0;
    for (; at < number.len && value < EXPONENT_MAX; at++) {
        value = value * 10 + (number.p[at] - '0');
    }
    return negative ? -value : value;
}

static struct decimal decimal_of(struct bytes number)
{
    assert(number.len > 0 && sink_number_length(number) == number.len);
    bool negative = has(number, 0, '-');
    size_t first = negative ? 1 : 0;
    size_t point = skip_digits(number, first);
    size_t end =
        has(number, point, '.') ? skip_digits(number, point + 1) : point;
    while (first < end && (number.p[first] == '0' || first == point)) {
        first++;
    }
    if (first == end) {
        return (struct decimal){0};
    }
    int64_t shift = (int64_t)point - (int64_t)first + (first > point ? 1 : 0);
    return (struct decimal){.sign = negative ? -1 : 1,
                            .digits = bytes_of(number.p + first, end - first),
                            .exponent = shift + exponent_of(number, end + 1)};
}

/* Zeros follow the last digit. */
static uint8_t next_digit(struct bytes digits, size_t *at)
{
    *at += has(digits, *at, '.') ? 1 : 0;
    return *at < digits.len ? digits.p[(*at)++] : '0';
}

int sink_number_compare(struct bytes left, struct bytes right)
{
    const struct decimal a = decimal_of(left);
    const struct decimal b = decimal_of(right);
    if (a.sign != b.sign) {
        return a.sign < b.sign ? -1 : 1;
    }
    if (a.exponent != b.exponent) {
        return a.exponent < b.exponent ? -a.sign : a.sign;
    }
    for (size_t i = 0, k = 0; i < a.digits.len || k < b.digits.len;) {
        uint8_t x = next_digit(a.digits, &i);
        uint8_t y = next_digit(b.digits, &k);
        if (x != y) {
            return x < y ? -a.sign : a.sign;
        }
    }
    return 0;
}
