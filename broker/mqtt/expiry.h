/* What is left of a message's expiry interval [MQTT-3.3.2-6]. The clock that
 * stamped the message may be ahead of `now_ms`, because it belongs to another
 * node or thread. The result still never exceeds the interval. Pure. */
#ifndef BROKER_MQTT_EXPIRY_H
#define BROKER_MQTT_EXPIRY_H

#include <stdint.h>

static inline uint64_t expiry_left_ms(uint64_t published_ms,
                                      uint64_t expires_ms, uint64_t now_ms)
{
    uint64_t from_ms = now_ms > published_ms ? now_ms : published_ms;
    return expires_ms > from_ms ? expires_ms - from_ms : 0;
}

/* Rounded up, so that only an expired message is sent with 0. */
static inline uint32_t expiry_seconds_left(uint64_t published_ms,
                                           uint64_t expires_ms, uint64_t now_ms)
{
    uint64_t left_ms = expiry_left_ms(published_ms, expires_ms, now_ms);
    uint64_t seconds = left_ms / 1000 + (left_ms % 1000 != 0);
    return seconds < UINT32_MAX ? (uint32_t)seconds : UINT32_MAX;
}

#endif
