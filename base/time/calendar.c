#include "base/time/calendar.h"

#include <stdatomic.h>
#include <stdbool.h>

/* A reader may mix two versions, which misdates an old event once. */
static struct {
    _Atomic int64_t skew_ms;
    _Atomic uint64_t peak_ms, outage_at_ms, outage_ms;
} current;

uint64_t calendar_shift(uint64_t time_ms, int64_t by_ms)
{
    uint64_t sum = 0;
    if (time_ms == 0 || time_ms == UINT64_MAX) {
        return time_ms;
    }
    if (__builtin_add_overflow(time_ms, by_ms, &sum) || sum == 0) {
        return by_ms < 0 ? 1 : UINT64_MAX;
    }
    return sum;
}

uint64_t calendar_date(struct calendar c, uint64_t cluster_ms)
{
    return calendar_shift(cluster_ms, c.skew_ms);
}

uint64_t calendar_cluster_time(struct calendar c, uint64_t date_ms)
{
    return calendar_shift(date_ms, -c.skew_ms);
}

uint64_t calendar_event_date(struct calendar c, uint64_t cluster_ms)
{
    bool before = cluster_ms <= c.outage_at_ms;
    return calendar_shift(cluster_ms,
                          c.skew_ms - (before ? (int64_t)c.outage_ms : 0));
}

uint64_t calendar_event_time(struct calendar c, uint64_t date_ms)
{
    uint64_t after = calendar_cluster_time(c, date_ms);
    if (after > c.outage_at_ms) {
        return after;
    }
    uint64_t before = calendar_shift(date_ms, (int64_t)c.outage_ms - c.skew_ms);
    return before < c.outage_at_ms ? before : c.outage_at_ms;
}

uint64_t calendar_peak(struct calendar c, uint64_t cluster_ms)
{
    uint64_t date_ms = calendar_date(c, cluster_ms);
    return date_ms > c.peak_ms ? date_ms : c.peak_ms;
}

void calendar_publish(struct calendar c)
{
    atomic_store(&current.peak_ms, c.peak_ms);
    atomic_store(&current.outage_at_ms, c.outage_at_ms);
    atomic_store(&current.outage_ms, c.outage_ms);
    atomic_store(&current.skew_ms, c.skew_ms);
}

struct calendar calendar_current(void)
{
    return (struct calendar){.skew_ms = atomic_load(&current.skew_ms),
                             .peak_ms = atomic_load(&current.peak_ms),
                             .outage_at_ms = atomic_load(&current.outage_at_ms),
                             .outage_ms = atomic_load(&current.outage_ms)};
}
