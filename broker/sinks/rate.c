#include "broker/sinks/rate.h"

#include <assert.h>

#define NS_PER_MS UINT64_C(1000000)

void sink_rate_set(struct sink_rate *r, uint64_t interval_ns, uint64_t now_ms)
{
    uint64_t latest_ns = now_ms * NS_PER_MS + interval_ns;
    r->interval_ns = interval_ns;
    r->next_ns = r->next_ns < latest_ns ? r->next_ns : latest_ns;
}

uint64_t sink_rate_due(const struct sink_rate *r)
{
    uint64_t next_ms = (r->next_ns + NS_PER_MS - 1) / NS_PER_MS;
    if (r->interval_ns == 0) {
        return 0;
    }
    return next_ms > r->step_ms ? next_ms : r->step_ms;
}

size_t sink_rate_permits(struct sink_rate *r, uint64_t now_ms)
{
    if (r->interval_ns == 0) {
        return SIZE_MAX;
    }
    uint64_t now_ns = now_ms * NS_PER_MS;
    uint64_t burst_ns = SINK_RATE_BURST_MS * NS_PER_MS;
    assert(r->next_ns <= now_ns);
    if (now_ns - r->next_ns > burst_ns) {
        r->next_ns = now_ns - burst_ns;
    }
    return (size_t)((now_ns - r->next_ns) / r->interval_ns + 1);
}

void sink_rate_charge(struct sink_rate *r, size_t count, uint64_t now_ms)
{
    if (count == sink_rate_permits(r, now_ms)) {
        r->step_ms = now_ms + SINK_RATE_STEP_MS;
    }
    r->next_ns += count * r->interval_ns;
}
