/* Bounds the time that one visit of a walk takes from the cluster thread. A
 * count of rows cannot, because a row may be large or on a cold disk. */
#ifndef ADMIN_HTTP_WALK_SLICE_H
#define ADMIN_HTTP_WALK_SLICE_H

#include "base/clock.h"

#include <stdbool.h>

#define TIME_SLICE_US 1000u

struct time_slice {
    uint64_t end_us;
};

static inline struct time_slice time_slice_begin(void)
{
    return (struct time_slice){clock_mono_us() + TIME_SLICE_US};
}

static inline bool time_slice_is_over(struct time_slice slice)
{
    return clock_mono_us() >= slice.end_us;
}

#endif
