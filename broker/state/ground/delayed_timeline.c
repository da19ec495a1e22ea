#include "broker/state/ground/delayed_timeline.h"

#include "base/saturating.h"
#include "broker/state/ground/delayed.h"

uint64_t delayed_next(const struct delayed *d)
{
    return delayed_timeline_next(d, (struct pair){0}).high;
}

uint64_t delayed_last(const struct delayed *d)
{
    const struct delayed_timeline t = delayed_timeline(d);
    const struct pair *last = pairs_last(t.upcoming);
    const struct pair *held = pairs_last(t.held);
    uint64_t due_ms = last == NULL ? 0 : last->high;
    return held != NULL && held->high > due_ms ? held->high : due_ms;
}

uint64_t delayed_timeline_skip(const struct delayed *d, struct pair *after,
                               uint64_t to_ms, uint64_t max)
{
    const struct delayed_timeline t = delayed_timeline(d);
    const struct pair first = delayed_timeline_next(d, *after);
    const struct pair *held = pairs_at(t.held, pairs_seek(t.held, first));
    struct pair end = {to_ms, UINT64_MAX};
    end = held != NULL && pair_before(*held, end) ? *held : end;
    uint64_t count = min_u64(max, pairs_between(t.upcoming, first, end));
    if (count > 0) {
        struct pairs_pos pos = pairs_seek(t.upcoming, first);
        *after = *pairs_at(t.upcoming, pairs_skip(t.upcoming, pos, count - 1));
    }
    return count;
}
