#include "base/clock.h"

#include <criterion/criterion.h>
#include <time.h>

Test(clock, the_monotonic_clock_does_not_go_back)
{
    uint64_t last = clock_mono_ns();
    for (int i = 0; i < 1000; i++) {
        uint64_t now = clock_mono_ns();
        cr_assert_geq(now, last);
        last = now;
    }
}

Test(clock, the_units_agree)
{
    uint64_t before = clock_mono_ns();
    uint64_t us = clock_mono_us();
    uint64_t ms = clock_mono_ms();
    uint64_t after = clock_mono_ns();
    cr_assert_geq(us, before / 1000);
    cr_assert_leq(us, after / 1000);
    cr_assert_geq(ms, before / 1000000);
    cr_assert_leq(ms, after / 1000000);
}

Test(clock, boot_time_is_not_behind_monotonic_time)
{
    uint64_t mono = clock_mono_ms();
    cr_assert_geq(clock_boot_ms(), mono);
}

Test(clock, wall_time_is_unix_time)
{
    uint64_t before = (uint64_t)time(NULL);
    uint64_t ms = clock_wall_ms();
    cr_assert_geq(ms / 1000 + 1, before);
    cr_assert_leq(ms / 1000, (uint64_t)time(NULL) + 1);
}

Test(clock, rfc3339_writes_milliseconds_in_utc)
{
    char out[32];
    cr_assert_str_eq(clock_rfc3339(0, out), "1970-01-01T00:00:00.000Z");
    cr_assert_str_eq(clock_rfc3339(1769860800123, out),
                     "2026-01-31T12:00:00.123Z");
    cr_assert_str_eq(clock_rfc3339(1769860800007, out),
                     "2026-01-31T12:00:00.007Z");
    cr_assert_str_eq(clock_rfc3339(1709164799999, out),
                     "2024-02-28T23:59:59.999Z");
}

Test(clock, rfc3339_does_not_depend_on_earlier_calls)
{
    char out[32];
    char expected[32];
    for (time_t i = 0; i < 5000; i++) {
        time_t seconds = 1769860800 + (i % 7 == 0 ? -i * 9973 : i * 61);
        struct tm tm;
        (void)strftime(expected, sizeof expected, "%Y-%m-%dT%H:%M:%S.050Z",
                       gmtime_r(&seconds, &tm));
        cr_assert_str_eq(clock_rfc3339((uint64_t)seconds * 1000 + 50, out),
                         expected);
    }
}

Test(clock, rfc3339_stops_at_the_year_9999)
{
    char out[32];
    cr_assert_str_eq(clock_rfc3339(UINT64_MAX, out),
                     "9999-12-31T23:59:59.999Z");
}
