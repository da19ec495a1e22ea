/* Formats a number for a user property or a payload, where snprintf() is too
 * slow. Pure. */
#ifndef BROKER_MQTT_DECIMAL_H
#define BROKER_MQTT_DECIMAL_H

#include "base/bytes.h"

struct decimal {
    uint8_t digits[sizeof "18446744073709551615" - 1];
};

/* Returns a view into `out`, without a terminator. */
static inline struct bytes decimal_format(struct decimal *out, uint64_t value)
{
    size_t at = sizeof out->digits;
    do {
        out->digits[--at] = (uint8_t)('0' + value % 10);
        value /= 10;
    } while (value != 0);
    return bytes_of(out->digits + at, sizeof out->digits - at);
}

/* Returns 0 unless the text has only digits, and its number fits. */
static inline uint64_t decimal_parse(struct bytes text)
{
    uint64_t value = 0;
    for (size_t i = 0; i < text.len; i++) {
        unsigned digit = (unsigned)text.p[i] - '0';
        if (digit > 9 || value > (UINT64_MAX - digit) / 10) {
            return 0;
        }
        value = value * 10 + digit;
    }
    return value;
}

#endif
