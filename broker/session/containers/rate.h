/* A token bucket: `per_second` events a second, at most one second's worth (and
 * at least one) at a time. A rate that several share is split evenly among
 * `parts` buckets. Private to broker/session. Pure. */
#ifndef BROKER_SESSION_CONTAINERS_RATE_H
#define BROKER_SESSION_CONTAINERS_RATE_H

#include <stdbool.h>
#include <stdint.h>

/* Zero-initialised is full. An event costs 1000 * parts tokens; a millisecond
 * brings per_second of them. */
struct rate {
    uint64_t seen_ms; /* 0: never */
    uint64_t tokens;
};

static inline void rate_refill(struct rate *r, uint64_t now_ms,
                               uint32_t per_second, unsigned parts)
{
    uint64_t cap =
        UINT64_C(1000) * (per_second > parts ? per_second : (uint64_t)parts);
    uint64_t passed_ms = now_ms - r->seen_ms;
    /* In that time it fills whatever the rate is. */
    if (r->seen_ms == 0 || passed_ms >= UINT64_C(1000) * parts) {
        r->tokens = cap;
    } else {
        r->tokens += passed_ms * per_second;
        r->tokens = r->tokens < cap ? r->tokens : cap;
    }
    r->seen_ms = now_ms;
}

/* Are there `count` tokens' worth of events? per_second > 0. */
static inline bool rate_has(struct rate *r, uint64_t now_ms,
                            uint32_t per_second, unsigned parts, uint32_t count)
{
    rate_refill(r, now_ms, per_second, parts);
    return r->tokens >= UINT64_C(1000) * parts * count;
}

/* Takes one; false when there is none. */
static inline bool rate_take(struct rate *r, uint64_t now_ms,
                             uint32_t per_second, unsigned parts)
{
    if (!rate_has(r, now_ms, per_second, parts, 1)) {
        return false;
    }
    r->tokens -= UINT64_C(1000) * parts;
    return true;
}

/* Gives back the one that was taken last. */
static inline void rate_untake(struct rate *r, unsigned parts)
{
    r->tokens += UINT64_C(1000) * parts;
}

#endif
