#include "base/units.h"

#include "base/clock.h"
#include "base/error.h"

#include <criterion/criterion.h>

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define NOW_MS       UINT64_C(1800000000000)
#define Y2030_MS     UINT64_C(1893456000000)

struct valid {
    const char *text;
    uint64_t value;
};
struct invalid {
    const char *text;
    const char *cause;
};
typedef int parser(struct bytes text, uint64_t *out, char *error);

static int parse_duration(struct bytes text, uint64_t *out, char *error)
{
    return units_parse_duration(text, 0, out, error);
}

static int parse_time(struct bytes text, uint64_t *out, char *error)
{
    return units_parse_time(text, NOW_MS, out, error);
}

static uint64_t parsed(parser *parse, const char *text)
{
    char error[UNITS_ERROR_SIZE] = "";
    uint64_t value = 0;
    cr_assert_eq(parse(bytes_str(text), &value, error), 0, "%s", error);
    return value;
}

static void expect_valid(parser *parse, const struct valid *cases, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        cr_assert_eq(parsed(parse, cases[i].text), cases[i].value, "%s",
                     cases[i].text);
    }
}

static void expect_invalid(parser *parse, const struct invalid *cases, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        char error[UNITS_ERROR_SIZE] = "";
        uint64_t value = 7;
        cr_assert_eq(parse(bytes_str(cases[i].text), &value, error), ERR_SYNTAX,
                     "%s", cases[i].text);
        cr_assert_not_null(strstr(error, cases[i].cause), "%s", error);
        cr_assert_eq(value, 7);
    }
}

Test(units, sizes)
{
    static const struct valid valid[] = {{"0", 0},
                                         {"4096", 4096},
                                         {" 12 bytes ", 12},
                                         {"1MB", 1000000},
                                         {"1mb", 1000000},
                                         {"64KiB", 65536},
                                         {"64k", 65536},
                                         {"1.5 GiB", 1610612736},
                                         {"2Gi", 2147483648},
                                         {"0.001TB", 1000000000},
                                         {"18446744073709551615", UINT64_MAX}};
    static const struct invalid invalid[] = {
        {"", "not a valid size"},      {"MB", "not a valid size"},
        {"1,000", "not a valid size"}, {"1.", "not a valid size"},
        {"1MB2", "not a valid size"},  {"-1", "negative"},
        {"1Mbit", "unknown unit"},     {"1.5", "whole number"},
        {"0.0001kB", "whole number"},  {"18446744073709551616", "too large"},
        {"16777216TiB", "too large"},  {"\x1b[2J", "'\\x1b[2J'"}};
    expect_valid(units_parse_size, valid, COUNT(valid));
    expect_invalid(units_parse_size, invalid, COUNT(invalid));
}

Test(units, durations)
{
    static const struct valid valid[] = {{"0", 0},
                                         {"250ms", 250},
                                         {"90s", 90000},
                                         {"+1h30m", 5400000},
                                         {"1 hour 30 minutes", 5400000},
                                         {"1.5H", 5400000},
                                         {"1w2d", 777600000},
                                         {"1y", 31536000000}};
    static const struct invalid invalid[] = {
        {"", "not a valid duration"},  {"900", "without a unit"},
        {"1h30", "without a unit"},    {"1month", "unknown unit"},
        {"30m1h", "largest first"},    {"1s1s", "each unit once"},
        {"-5s", "negative"},           {"0.5ms", "shorter"},
        {"999999999999y", "too large"}};
    expect_valid(parse_duration, valid, COUNT(valid));
    expect_invalid(parse_duration, invalid, COUNT(invalid));
}

Test(units, a_bare_duration_has_the_callers_unit)
{
    char error[UNITS_ERROR_SIZE];
    uint64_t ms = 0;
    cr_assert_eq(units_parse_duration(bytes_str("900"), 1000, &ms, error), 0);
    cr_assert_eq(ms, 900000);
    cr_assert_eq(units_parse_duration(bytes_str("1h30"), 1000, &ms, error),
                 ERR_SYNTAX);
}

Test(units, times)
{
    static const struct valid valid[] = {
        {"2030-01-01", Y2030_MS},
        {"2030-01-01T00:00:00Z", Y2030_MS},
        {"2030-01-01t00:00:00.1239z", Y2030_MS + 123},
        {"2030-01-01 08:00:00+08:00", Y2030_MS},
        {"2029-12-31 18:30 -0530", Y2030_MS},
        {"2030-01-01 00:01 UTC", Y2030_MS + 60000},
        {"2029-12-31T23:59:60Z", Y2030_MS},
        {"2028-02-29", 1835395200000},
        {"1893456000", Y2030_MS},
        {"1893456000.5", Y2030_MS + 500},
        {"1893456000000", Y2030_MS},
        {"now", NOW_MS},
        {"+1h30m", NOW_MS + 5400000},
        {"-1d", NOW_MS - 86400000},
        {"9999-12-31T23:59:59.999Z", UNITS_TIME_MAX_MS}};
    static const struct invalid invalid[] = {
        {"2030-02-31T00:00:00Z", "2030-02 has 28 days"},
        {"2100-02-29", "has 28 days"},
        {"2030-13-01", "month"},
        {"2030-01-01 24:00", "time of day"},
        {"2030-01-01 12:00+25:00", "time zone"},
        {"2030-01-01 12:00 CET", "not a valid time"},
        {"2030-01-01T08:00:00 08:00", "not a valid time"},
        {"01/02/2030", "not a valid time"},
        {"1969-12-31", "1970 to 9999"},
        {"+9000y", "1970 to 9999"},
        {"-100y", "1970 to 9999"},
        {"+900", "without a unit"},
        {"0", "ambiguous"},
        {"900", "ambiguous"},
        {"20300101", "ambiguous"},
        {"203001011200", "ambiguous"},
        {"20300101120000", "ambiguous"},
        {"1893456000000000", "ambiguous"}};
    expect_valid(parse_time, valid, COUNT(valid));
    expect_invalid(parse_time, invalid, COUNT(invalid));
}

Test(units, numbers_follow_the_rule_for_text)
{
    char error[UNITS_ERROR_SIZE];
    uint64_t ms = 0;
    cr_assert_eq(units_time_from_number(1893456000, &ms, error), 0);
    cr_assert_eq(ms, Y2030_MS);
    cr_assert_eq(units_time_from_number(900, &ms, error), ERR_SYNTAX);
    cr_assert_eq(units_time_from_number(INT64_MIN, &ms, error), ERR_SYNTAX);
    cr_assert(units_is_infinite(bytes_str(" Infinity")));
    cr_assert_not(units_is_infinite(bytes_str("")));
}

Test(units, formatting)
{
    static const struct valid sizes[] = {
        {"0 B", 0},           {"999 B", 999},
        {"1 kB", 1000},       {"1.5 KiB", 1536},
        {"16 MB", 16000000},  {"256 MiB", 268435456},
        {"1.2 MiB", 1234567}, {"16777216 TiB", UINT64_MAX}};
    static const struct valid durations[] = {
        {"0s", 0},       {"250ms", 250},     {"1s500ms", 1500},
        {"1h", 3600999}, {"1h30m", 5400000}, {"400d1h", 34563600000}};
    char out[UNITS_TEXT_SIZE];
    for (size_t i = 0; i < COUNT(sizes); i++) {
        cr_assert_str_eq(units_format_size(sizes[i].value, out), sizes[i].text);
    }
    for (size_t i = 0; i < COUNT(durations); i++) {
        cr_assert_str_eq(units_format_duration(durations[i].value, out),
                         durations[i].text);
    }
    cr_assert_str_eq(units_format_time(Y2030_MS + 999, out),
                     "2030-01-01 00:00:00Z");
}

Test(units, formatted_values_parse_back)
{
    char out[UNITS_TEXT_SIZE];
    uint64_t state = 1;
    for (unsigned i = 0; i < 20000; i++) {
        state = state * UINT64_C(6364136223846793005) + 1;
        uint64_t v = state >> (8 + i % 56);
        uint64_t size = parsed(units_parse_size, units_format_size(v, out));
        cr_assert(size >= v - v / 19 && size <= v + v / 19, "%s", out);
        uint64_t ms = parsed(parse_duration, units_format_duration(v, out));
        cr_assert(ms <= v && ms >= v - v / 24, "%s", out);
        uint64_t time = state % UNITS_TIME_MAX_MS;
        cr_assert_eq(parsed(parse_time, clock_rfc3339(time, out)), time);
        cr_assert_eq(parsed(parse_time, units_format_time(time, out)),
                     time - time % 1000);
    }
}
