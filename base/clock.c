#include "base/clock.h"

#include "base/log.h"

#include <string.h>
#include <time.h>

#define NS_PER_S  1000000000u
#define NS_PER_MS 1000000u

static uint64_t read_ns(clockid_t id)
{
    struct timespec ts;
    if (clock_gettime(id, &ts) != 0) {
        fatal("clock", "clock_gettime: %m");
    }
    return (uint64_t)ts.tv_sec * NS_PER_S + (uint64_t)ts.tv_nsec;
}

uint64_t clock_mono_ns(void)
{
    return read_ns(CLOCK_MONOTONIC);
}

uint64_t clock_mono_us(void)
{
    return read_ns(CLOCK_MONOTONIC) / 1000u;
}

uint64_t clock_mono_ms(void)
{
    return read_ns(CLOCK_MONOTONIC) / NS_PER_MS;
}

uint64_t clock_boot_ms(void)
{
    return read_ns(CLOCK_BOOTTIME) / NS_PER_MS;
}

uint64_t clock_wall_ms(void)
{
    return read_ns(CLOCK_REALTIME) / NS_PER_MS;
}

#define MS_PER_DAY 86400000u

/* Overwrites the zeros before `end`. */
static void fill_digits(char *end, unsigned number)
{
    for (; number > 0; number /= 10) {
        *--end = (char)('0' + number % 10);
    }
}

const char *clock_rfc3339(uint64_t wall_ms, char *out)
{
    /* 9999-12-31T23:59:59.999Z, the last that RFC 3339 can write */
    const uint64_t last = 253402300799999u;
    uint64_t ms = wall_ms > last ? last : wall_ms;
    /* Sinks and the history format the times of every message. */
    static _Thread_local time_t cached_midnight = -1;
    static _Thread_local char cached[sizeof "1970-01-01T00:00:00.000Z"];
    unsigned of_day = (unsigned)(ms % MS_PER_DAY);
    time_t midnight = (time_t)((ms - of_day) / 1000u);
    if (midnight != cached_midnight) {
        struct tm tm = {0};
        (void)gmtime_r(&midnight, &tm); /* cannot fail within these years */
        (void)strftime(cached, sizeof cached, "%Y-%m-%dT00:00:00.000Z", &tm);
        cached_midnight = midnight;
    }
    memcpy(out, cached, sizeof cached);
    fill_digits(out + strlen("1970-01-01T00"), of_day / 3600000u);
    fill_digits(out + strlen("1970-01-01T00:00"), of_day / 60000u % 60u);
    fill_digits(out + strlen("1970-01-01T00:00:00"), of_day / 1000u % 60u);
    fill_digits(out + strlen("1970-01-01T00:00:00.000"), of_day % 1000u);
    return out;
}
