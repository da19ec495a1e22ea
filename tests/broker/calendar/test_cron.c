#include "base/rand.h"
#include "broker/calendar/cron.h"
#include "broker/calendar/timezone.h"
#include "broker/session/delayed.h"

#include <criterion/criterion.h>
#include <stdlib.h>
#include <time.h>

/* "2030-03-31 01:00", in UTC. */
static uint64_t ms_of(const char *text)
{
    struct tm tm = {0};
    cr_assert_not_null(strptime(text, "%Y-%m-%d %H:%M", &tm));
    return (uint64_t)timegm(&tm) * 1000;
}

/* times[0] is the start, and the due times follow it up to a NULL. */
static void expect_times(const char *expression, const char *zone,
                         const char *const *times)
{
    struct buf compiled = {0};
    uint64_t now_ms = ms_of(times[0]);
    cr_assert_null(delayed_compile_cron(&compiled, bytes_str(expression),
                                        bytes_str(zone), now_ms));
    for (size_t i = 1; times[i] != NULL; i++) {
        now_ms = cron_next(buf_bytes(&compiled), now_ms);
        cr_assert_eq(now_ms, ms_of(times[i]), "%s: not %s", expression,
                     times[i]);
    }
    buf_close(&compiled);
}

#define EXPECT(expression, zone, ...)                                          \
    expect_times(expression, zone, (const char *const[]){__VA_ARGS__, NULL})

Test(cron, lists_ranges_steps_and_names)
{
    EXPECT("*/20 9-10 * * *", "", "2030-01-01 10:20", "2030-01-01 10:40",
           "2030-01-02 09:00");
    EXPECT(" 5/30\t0 1,15 jan,Jul ? ", "UTC", "2030-01-15 00:05",
           "2030-01-15 00:35", "2030-07-01 00:05");
    EXPECT("0 0 * * SAT-SUN", "", "2030-01-01 00:00", "2030-01-05 00:00",
           "2030-01-06 00:00", "2030-01-12 00:00");
    EXPECT("0 0 * * 7", "", "2030-01-01 00:00", "2030-01-06 00:00");
    EXPECT("@monthly", "", "2030-12-01 00:00", "2031-01-01 00:00");
    EXPECT("0 0 29 2 *", "", "2096-03-01 00:00", "2104-02-29 00:00");
}

Test(cron, a_date_or_a_weekday_matches_when_both_are_given)
{
    EXPECT("0 0 13 * FRI", "", "2030-01-10 00:00", "2030-01-11 00:00",
           "2030-01-13 00:00", "2030-01-18 00:00");
    EXPECT("0 0 */2 * FRI", "", "2030-01-01 00:00", "2030-01-11 00:00");
}

Test(cron, a_skipped_time_is_due_once_at_the_end_of_the_gap)
{
    EXPECT("15,45 2 * * *", "Europe/Berlin", "2030-03-30 02:00",
           "2030-03-31 01:00", "2030-04-01 00:15");
    EXPECT("30 2 * * *", "America/New_York", "2050-03-12 08:00",
           "2050-03-13 07:00", "2050-03-14 06:30");
}

Test(cron, a_repeated_time_is_due_once_unless_every_hour_is_named)
{
    EXPECT("30 2 * * *", "Europe/Berlin", "2030-10-26 12:00",
           "2030-10-27 00:30", "2030-10-28 01:30");
    EXPECT("30 2 * * *", "Europe/Berlin", "2030-10-27 01:10",
           "2030-10-28 01:30");
    EXPECT("*/30 * * * *", "Europe/Berlin", "2030-10-27 00:00",
           "2030-10-27 00:30", "2030-10-27 01:00", "2030-10-27 01:30",
           "2030-10-27 02:00");
}

Test(cron, errors_name_their_cause)
{
    static const char *const cases[][3] = {
        {"", "", "five fields"},
        {"0 0 0 * * *", "", "five fields"},
        {"@reboot", "", "five fields"},
        {"60 * * * *", "", "minute"},
        {"*/0 * * * *", "", "minute"},
        {"1, * * * *", "", "minute"},
        {"0 22-2 * * *", "", "hour"},
        {"0 0 L * *", "", "day of the month"},
        {"0 0 * 0 *", "", "month"},
        {"0 0 * * MONDAY", "", "weekday"},
        {"0 0 30 2 *", "", "does not exist"},
        {"@daily", "Mars/Olympus", "time zone"},
        {"@daily", "Europe", "time zone"},
        {"@daily", "../zoneinfo/UTC", "time zone"},
    };
    struct buf compiled = {0};
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        const char *error = delayed_compile_cron(
            &compiled, bytes_str(cases[i][0]), bytes_str(cases[i][1]),
            ms_of("2030-01-01 00:00"));
        cr_assert(error != NULL && strstr(error, cases[i][2]) != NULL, "%s %s",
                  cases[i][0], cases[i][1]);
    }
    buf_close(&compiled);
}

Test(cron, zones_agree_with_the_c_library)
{
    static const char *const names[] = {"Europe/Berlin",
                                        "Europe/Dublin",
                                        "America/Santiago",
                                        "America/Nuuk",
                                        "Australia/Lord_Howe",
                                        "Asia/Kathmandu",
                                        "Asia/Jerusalem",
                                        "Africa/Casablanca",
                                        "Pacific/Chatham",
                                        "America/St_Johns",
                                        "Etc/GMT+5"};
    const int64_t from = 1700000000;
    struct rand rand;
    rand_seed(&rand, 1);
    for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++) {
        struct buf compiled = {0};
        struct timezone_rules zone;
        struct buf tzif = {0};
        delayed_read_zone(&tzif, bytes_str(names[i]));
        cr_assert(timezone_compile(&compiled, buf_bytes(&tzif), from));
        buf_close(&tzif);
        cr_assert(timezone_decode(&zone, buf_bytes(&compiled)));
        cr_assert_eq(setenv("TZ", names[i], 1), 0);
        tzset();
        for (int k = 0; k < 1000; k++) {
            int64_t time = from + (int64_t)(rand_u64(&rand) % 3000000000U);
            int64_t until = 0;
            (void)timezone_offset(&zone, time, &until);
            if (k % 3 != 0 && until != INT64_MAX) { /* around a change */
                time = until - k % 3 + 1;
            }
            struct tm tm;
            cr_assert_not_null(localtime_r(&(time_t){time}, &tm));
            int32_t offset = timezone_offset(&zone, time, &until);
            cr_assert_eq(offset, tm.tm_gmtoff, "%s", names[i]);
            struct calendar_date date =
                calendar_date_of(calendar_day_of(time + offset));
            cr_assert(date.year == tm.tm_year + 1900 &&
                      date.month == tm.tm_mon + 1 && date.day == tm.tm_mday &&
                      date.weekday == tm.tm_wday);
        }
        buf_close(&compiled);
    }
}
