#include "base/units.h"

#include "base/clock.h"
#include "base/error.h"
#include "base/log.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <strings.h>
#include <time.h>

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define QUOTED_SIZE  48u
#define BILLION      UINT64_C(1000000000)

#define DURATION_UNITS "use ms, s, m, h, d, w or y"
#define TIME_EXAMPLES  "use 2030-01-02T03:04:05Z, 2030-01-02 or +1h30m"

struct unit {
    const char *names[5];
    uint64_t factor;
};

static const struct unit size_units[] = {
    {{"TiB", "Ti", "T"}, UINT64_C(1) << 40},
    {{"TB"}, 1000 * BILLION},
    {{"GiB", "Gi", "G"}, UINT64_C(1) << 30},
    {{"GB"}, BILLION},
    {{"MiB", "Mi", "M"}, UINT64_C(1) << 20},
    {{"MB"}, 1000000},
    {{"KiB", "Ki", "K"}, 1024},
    {{"kB"}, 1000},
    {{"B", "byte", "bytes", ""}, 1},
};

static const struct unit duration_units[] = {
    {{"y", "year", "years"}, 365 * UNITS_DAY_MS},
    {{"w", "week", "weeks"}, 7 * UNITS_DAY_MS},
    {{"d", "day", "days"}, UNITS_DAY_MS},
    {{"h", "hr", "hrs", "hour", "hours"}, UNITS_HOUR_MS},
    {{"m", "min", "mins", "minute", "minutes"}, UNITS_MINUTE_MS},
    {{"s", "sec", "secs", "second", "seconds"}, UNITS_SECOND_MS},
    {{"ms", "msec", "millisecond", "milliseconds"}, 1},
};

static int reject(char *error, struct bytes text, const char *cause)
{
    char quoted[QUOTED_SIZE];
    (void)snprintf(error, UNITS_ERROR_SIZE, "'%s' %s",
                   log_escape(quoted, sizeof quoted, text.p, text.len), cause);
    return ERR_SYNTAX;
}

/* ---- scanning */
static bool is_space(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

static struct bytes trim(struct bytes text)
{
    while (text.len > 0 && is_space(text.p[0])) {
        text = bytes_of(text.p + 1, text.len - 1);
    }
    while (text.len > 0 && is_space(text.p[text.len - 1])) {
        text.len--;
    }
    return text;
}

static bool is_word(struct bytes text, const char *word)
{
    return text.len == strlen(word) &&
           (text.len == 0 ||
            strncasecmp((const char *)text.p, word, text.len) == 0);
}

/* Consumes the next character if it is in `set`. */
static bool skip(struct reader *r, const char *set)
{
    bool found = reader_left(r) > 0 && *r->p != 0 && strchr(set, *r->p) != NULL;
    if (found) {
        r->p++;
    }
    return found;
}

static void skip_spaces(struct reader *r)
{
    while (skip(r, " \t")) {
    }
}

static bool at_digit(const struct reader *r)
{
    return reader_left(r) > 0 && *r->p >= '0' && *r->p <= '9';
}

static struct bytes read_letters(struct reader *r)
{
    size_t len = 0;
    while (len < reader_left(r) && (r->p[len] | 0x20) >= 'a' &&
           (r->p[len] | 0x20) <= 'z') {
        len++;
    }
    return reader_bytes(r, len);
}

/* The digits after a decimal point, in billionths; further ones are dropped. */
static uint64_t read_fraction(struct reader *r)
{
    uint64_t fraction = 0;
    for (uint64_t weight = BILLION / 10; at_digit(r); weight /= 10) {
        fraction += weight * (uint64_t)(reader_u8(r) - '0');
    }
    return fraction;
}

struct decimal {
    uint64_t whole;
    uint64_t billionths;
    bool overflow;
};

static bool read_decimal(struct reader *r, struct decimal *out)
{
    *out = (struct decimal){0};
    if (!at_digit(r)) {
        return false;
    }
    while (at_digit(r)) {
        uint64_t digit = (uint64_t)(reader_u8(r) - '0');
        out->overflow |= __builtin_mul_overflow(out->whole, 10, &out->whole);
        out->overflow |= __builtin_add_overflow(out->whole, digit, &out->whole);
    }
    if (skip(r, ".")) {
        if (!at_digit(r)) {
            return false;
        }
        out->billionths = read_fraction(r);
    }
    return true;
}

/* Adds number * factor, rounded down, to *sum. False on overflow. */
static bool add_scaled(uint64_t *sum, struct decimal number, uint64_t factor)
{
    uint64_t whole = 0;
    uint64_t part = factor / BILLION * number.billionths +
                    factor % BILLION * number.billionths / BILLION;
    return !number.overflow &&
           !__builtin_mul_overflow(number.whole, factor, &whole) &&
           !__builtin_add_overflow(*sum, whole, sum) &&
           !__builtin_add_overflow(*sum, part, sum);
}

/* 0 if no unit has this name. */
static uint64_t find_factor(const struct unit *units, size_t count,
                            struct bytes name)
{
    for (size_t i = 0; i < count; i++) {
        const char *const *names = units[i].names;
        for (size_t k = 0; k < COUNT(units[i].names) && names[k] != NULL; k++) {
            if (is_word(name, names[k])) {
                return units[i].factor;
            }
        }
    }
    return 0;
}

bool units_is_infinite(struct bytes text)
{
    text = trim(text);
    return is_word(text, "infinity") || is_word(text, "never") ||
           is_word(text, "forever") || is_word(text, "unlimited");
}

/* ---- sizes */
int units_parse_size(struct bytes text, uint64_t *out_bytes,
                     char error[UNITS_ERROR_SIZE])
{
    text = trim(text);
    struct reader r = reader_of(text);
    struct decimal number;
    if (skip(&r, "-")) {
        return reject(error, text, "is not a valid size: it is negative");
    }
    bool has_number = read_decimal(&r, &number);
    skip_spaces(&r);
    struct bytes name = read_letters(&r);
    if (!has_number || !reader_done(&r)) {
        return reject(error, text,
                      "is not a valid size; use a number with an optional "
                      "unit, such as 4096, 1.5MB or 64KiB");
    }
    uint64_t factor = find_factor(size_units, COUNT(size_units), name);
    if (factor == 0) {
        return reject(error, text,
                      "has an unknown unit; use B, kB, MB, GB, TB, KiB, MiB, "
                      "GiB or TiB");
    }
    uint64_t bytes = 0;
    if (!add_scaled(&bytes, number, factor)) {
        return reject(error, text, "is too large");
    }
    if (number.billionths != 0 && (factor == 1 || bytes == 0)) {
        return reject(error, text, "is not a whole number of bytes");
    }
    *out_bytes = bytes;
    return 0;
}

/* ---- durations */

/* Parses the rest of `r`; `text` is the whole input, for messages. */
static int read_duration(struct reader *r, struct bytes text, uint64_t bare_ms,
                         uint64_t *out_ms, char *error)
{
    uint64_t sum = 0;
    uint64_t previous = UINT64_MAX;
    do {
        struct decimal number;
        if (!read_decimal(r, &number)) {
            return reject(error, text,
                          "is not a valid duration; use numbers with units, "
                          "such as 90s, 1h30m or 7d");
        }
        skip_spaces(r);
        struct bytes name = read_letters(r);
        skip_spaces(r);
        uint64_t factor =
            find_factor(duration_units, COUNT(duration_units), name);
        if (name.len == 0 && previous == UINT64_MAX && reader_done(r)) {
            bool zero = number.whole == 0 && number.billionths == 0;
            factor = zero ? 1 : bare_ms;
        }
        if (factor == 0) {
            return reject(error, text,
                          name.len == 0
                              ? "has a number without a unit; " DURATION_UNITS
                              : "has an unknown unit; " DURATION_UNITS);
        }
        if (factor >= previous) {
            return reject(error, text,
                          "must list each unit once, largest first, as in "
                          "1h30m");
        }
        if (!add_scaled(&sum, number, factor)) {
            return reject(error, text, "is too large");
        }
        if (sum == 0 && number.billionths != 0) {
            return reject(error, text, "is shorter than one millisecond");
        }
        previous = factor;
    } while (!reader_done(r));
    *out_ms = sum;
    return 0;
}

uint64_t units_duration_factor(struct bytes name)
{
    return find_factor(duration_units, COUNT(duration_units), name);
}

int units_parse_duration(struct bytes text, uint64_t bare_ms, uint64_t *out_ms,
                         char error[UNITS_ERROR_SIZE])
{
    text = trim(text);
    struct reader r = reader_of(text);
    if (skip(&r, "-")) {
        return reject(error, text, "is not a valid duration: it is negative");
    }
    (void)skip(&r, "+");
    return read_duration(&r, text, bare_ms, out_ms, error);
}

/* ---- times */
struct civil_time {
    int year, month, day, hour, minute, second, millisecond;
    int zone_sign, zone_hour, zone_minute;
};

static bool read_digits(struct reader *r, unsigned count, int *out)
{
    *out = 0;
    for (unsigned i = 0; i < count; i++) {
        if (!at_digit(r)) {
            return false;
        }
        *out = *out * 10 + (reader_u8(r) - '0');
    }
    return true;
}

static bool read_zone(struct reader *r, struct civil_time *t)
{
    skip_spaces(r);
    t->zone_sign = skip(r, "+") ? 1 : skip(r, "-") ? -1 : 0;
    if (t->zone_sign == 0) {
        struct bytes name = read_letters(r);
        return name.len == 0 || is_word(name, "Z") || is_word(name, "UTC");
    }
    if (!read_digits(r, 2, &t->zone_hour)) {
        return false;
    }
    bool has_minutes = skip(r, ":") || at_digit(r);
    return !has_minutes || read_digits(r, 2, &t->zone_minute);
}

static bool read_civil_time(struct reader *r, struct civil_time *t)
{
    if (!read_digits(r, 4, &t->year) || !skip(r, "-") ||
        !read_digits(r, 2, &t->month) || !skip(r, "-") ||
        !read_digits(r, 2, &t->day)) {
        return false;
    }
    if (reader_done(r)) {
        return true;
    }
    if (!skip(r, "Tt ") || !read_digits(r, 2, &t->hour) || !skip(r, ":") ||
        !read_digits(r, 2, &t->minute)) {
        return false;
    }
    if (skip(r, ":")) {
        if (!read_digits(r, 2, &t->second)) {
            return false;
        }
        if (skip(r, ".,")) {
            if (!at_digit(r)) {
                return false;
            }
            t->millisecond = (int)(read_fraction(r) / (BILLION / 1000));
        }
    }
    return read_zone(r, t) && reader_done(r);
}

static int days_in_month(int year, int month)
{
    static const int days[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    bool leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    assert(month >= 1 && month <= 12);
    return days[month - 1] + (month == 2 && leap);
}

static int parse_date(struct bytes text, uint64_t *out_ms, char *error)
{
    struct reader r = reader_of(text);
    struct civil_time t = {0};
    if (!read_civil_time(&r, &t)) {
        return reject(error, text, "is not a valid time; " TIME_EXAMPLES);
    }
    if (t.month < 1 || t.month > 12) {
        return reject(error, text,
                      "is not a valid date: the month must be from 01 to 12");
    }
    if (t.day < 1 || t.day > days_in_month(t.year, t.month)) {
        char cause[64];
        (void)snprintf(cause, sizeof cause,
                       "is not a valid date: %04d-%02d has %d days", t.year,
                       t.month, days_in_month(t.year, t.month));
        return reject(error, text, cause);
    }
    bool leap_second = t.second == 60 && t.minute == 59;
    if (t.hour > 23 || t.minute > 59 || (t.second > 59 && !leap_second)) {
        return reject(error, text, "has an invalid time of day");
    }
    if (t.zone_hour > 23 || t.zone_minute > 59) {
        return reject(error, text, "has an invalid time zone offset");
    }
    struct tm tm = {.tm_year = t.year - 1900,
                    .tm_mon = t.month - 1,
                    .tm_mday = t.day,
                    .tm_hour = t.hour - t.zone_sign * t.zone_hour,
                    .tm_min = t.minute - t.zone_sign * t.zone_minute,
                    .tm_sec = t.second};
    int64_t ms = (int64_t)timegm(&tm) * 1000 + t.millisecond;
    if (ms < 0 || (uint64_t)ms > UNITS_TIME_MAX_MS) {
        return reject(error, text, "is outside the years 1970 to 9999");
    }
    *out_ms = (uint64_t)ms;
    return 0;
}

static int unix_time(struct bytes text, struct decimal number, uint64_t *out_ms,
                     char *error)
{
    uint64_t n = number.overflow ? 0 : number.whole;
    bool seconds = n >= BILLION && n < 100 * BILLION;
    /* 14 digits that start with a year are a date: 20300101120000. */
    bool compact_date = n >= 19700 * BILLION && n < 22000 * BILLION;
    bool ms = n >= 1000 * BILLION && n < 100000 * BILLION && !compact_date;
    if (!seconds && !ms) {
        return reject(error, text,
                      "is ambiguous: it is not a UNIX time after 2001 in "
                      "seconds or milliseconds; " TIME_EXAMPLES);
    }
    *out_ms = 0;
    (void)add_scaled(out_ms, number, seconds ? UNITS_SECOND_MS : 1);
    return 0;
}

int units_time_from_number(int64_t number, uint64_t *out_ms,
                           char error[UNITS_ERROR_SIZE])
{
    char text[UNITS_TEXT_SIZE];
    (void)snprintf(text, sizeof text, "%" PRId64, number);
    struct decimal value = {.whole = number < 0 ? 0 : (uint64_t)number};
    return unix_time(bytes_str(text), value, out_ms, error);
}

int units_parse_time(struct bytes text, uint64_t now_ms, uint64_t *out_ms,
                     char error[UNITS_ERROR_SIZE])
{
    assert(now_ms <= UNITS_TIME_MAX_MS);
    text = trim(text);
    if (is_word(text, "now")) {
        *out_ms = now_ms;
        return 0;
    }
    struct reader r = reader_of(text);
    bool future = skip(&r, "+");
    if (future || skip(&r, "-")) {
        uint64_t ms = 0;
        if (read_duration(&r, text, 0, &ms, error) != 0) {
            return ERR_SYNTAX;
        }
        if (ms > (future ? UNITS_TIME_MAX_MS - now_ms : now_ms)) {
            return reject(error, text, "is outside the years 1970 to 9999");
        }
        *out_ms = future ? now_ms + ms : now_ms - ms;
        return 0;
    }
    struct decimal number;
    if (read_decimal(&r, &number) && reader_done(&r)) {
        return unix_time(text, number, out_ms, error);
    }
    return parse_date(text, out_ms, error);
}

/* ---- formatting */
const char *units_format_size(uint64_t bytes, char out[UNITS_TEXT_SIZE])
{
    /* A decimal unit is used only where it is exact and no binary one is. */
    const struct unit *unit = size_units;
    for (; unit->factor > 1; unit++) {
        bool binary = (unit->factor & (unit->factor - 1)) == 0;
        if (bytes >= unit->factor && (binary || bytes % unit->factor == 0)) {
            break;
        }
    }
    const struct unit *decimal = unit->factor > 1 ? unit + 1 : unit;
    if (bytes % unit->factor != 0 && bytes % decimal->factor == 0) {
        unit = decimal;
    }
    uint64_t tenths =
        bytes / unit->factor * 10 +
        (bytes % unit->factor * 10 + unit->factor / 2) / unit->factor;
    if (tenths % 10 == 0) {
        (void)snprintf(out, UNITS_TEXT_SIZE, "%" PRIu64 " %s", tenths / 10,
                       unit->names[0]);
    } else {
        (void)snprintf(out, UNITS_TEXT_SIZE, "%" PRIu64 ".%u %s", tenths / 10,
                       (unsigned)(tenths % 10), unit->names[0]);
    }
    return out;
}

const char *units_format_duration(uint64_t ms, char out[UNITS_TEXT_SIZE])
{
    const struct unit *unit = duration_units;
    while (unit->factor > UNITS_DAY_MS ||
           (unit->factor > 1 && ms < unit->factor)) {
        unit++;
    }
    int len = snprintf(out, UNITS_TEXT_SIZE, "%" PRIu64 "%s", ms / unit->factor,
                       ms == 0 ? "s" : unit->names[0]);
    uint64_t rest = unit->factor > 1 ? ms % unit->factor / unit[1].factor : 0;
    if (rest > 0) {
        (void)snprintf(out + len, UNITS_TEXT_SIZE - (size_t)len,
                       "%" PRIu64 "%s", rest, unit[1].names[0]);
    }
    return out;
}

const char *units_format_time(uint64_t wall_ms, char out[UNITS_TEXT_SIZE])
{
    (void)clock_rfc3339(wall_ms, out);
    out[sizeof "YYYY-MM-DD" - 1] = ' ';
    memcpy(out + sizeof "YYYY-MM-DD hh:mm:ss" - 1, "Z", sizeof "Z");
    return out;
}

/* ---- values of options */

static bool has_suffix(struct bytes name, const char *suffix)
{
    size_t len = strlen(suffix);
    return name.len > len && memcmp(name.p + name.len - len, suffix, len) == 0;
}

enum value_unit units_of_name(struct bytes name)
{
    if (has_suffix(name, "_bytes")) {
        return UNIT_BYTES;
    }
    if (has_suffix(name, "_ms")) {
        return UNIT_MILLISECONDS;
    }
    return has_suffix(name, "_s") ? UNIT_SECONDS : UNIT_NONE;
}

int units_parse_quantity(struct bytes text, enum value_unit unit, uint64_t *out,
                         char error[UNITS_ERROR_SIZE])
{
    assert(unit != UNIT_NONE);
    if (unit == UNIT_BYTES) {
        return units_parse_size(text, out, error);
    }
    uint64_t unit_ms = unit == UNIT_SECONDS ? UNITS_SECOND_MS : 1;
    uint64_t ms = 0;
    if (units_parse_duration(text, unit_ms, &ms, error) != 0) {
        return ERR_SYNTAX;
    }
    if (ms % unit_ms != 0) {
        return reject(error, text, "is not a whole number of seconds");
    }
    *out = ms / unit_ms;
    return 0;
}

bool units_parse_switch(struct bytes text, bool *out)
{
    text = trim(text);
    bool on = is_word(text, "true") || is_word(text, "1");
    if (!on && !is_word(text, "false") && !is_word(text, "0")) {
        return false;
    }
    *out = on;
    return true;
}
