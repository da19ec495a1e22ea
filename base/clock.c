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

const char *clock_rfc3339(uint64_t wall_ms, char *out)
{
    /* 9999-12-31T23:59:59.999Z, the last that RFC 3339 can write */
    const uint64_t last = 253402300799999u;
    uint64_t ms = wall_ms > last ? last : wall_ms;
    time_t seconds = (time_t)(ms / 1000u);
    /* Sinks format the time of every message, mostly within one second. */
    static _Thread_local time_t cached_seconds = -1;
    static _Thread_local char cached[sizeof "1970-01-01T00:00:00.000Z"];
    if (seconds != cached_seconds) {
        struct tm tm = {0};
        (void)gmtime_r(&seconds, &tm); /* cannot fail within these years */
        (void)strftime(cached, sizeof cached, "%Y-%m-%dT%H:%M:%S.000Z", &tm);
        cached_seconds = seconds;
    }
    memcpy(out, cached, sizeof cached);
    char *digit = out + sizeof cached - sizeof "Z";
    for (ms %= 1000u; ms > 0; ms /= 10) {
        *--digit = (char)('0' + ms % 10);
    }
    return out;
}
