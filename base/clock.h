/* Clocks. Pure code takes the time as an argument; only edges call these. */
#ifndef BROKER_BASE_CLOCK_H
#define BROKER_BASE_CLOCK_H

#include <stdint.h>
#include <sys/time.h>

uint64_t clock_mono_ms(void); /* CLOCK_MONOTONIC */
uint64_t clock_mono_us(void);
uint64_t clock_mono_ns(void);
uint64_t clock_boot_ms(void); /* CLOCK_BOOTTIME: goes on while suspended */
uint64_t clock_wall_ms(void); /* CLOCK_REALTIME, UNIX time */

/* A duration, as libevent's timers take it. */
static inline struct timeval clock_timeval(uint64_t ms)
{
    return (struct timeval){.tv_sec = (time_t)(ms / 1000),
                            .tv_usec = (suseconds_t)(ms % 1000 * 1000)};
}

/* "2026-01-31T12:00:00.123Z" into out (>= 32 bytes); returns out. */
const char *clock_rfc3339(uint64_t wall_ms, char *out);

#endif
