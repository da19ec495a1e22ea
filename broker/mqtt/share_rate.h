/* Where a group's limits on deliveries fall short. Pure. */
#ifndef BROKER_MQTT_SHARE_RATE_H
#define BROKER_MQTT_SHARE_RATE_H

#include "broker/mqtt/share.h"

#define SHARE_RATE_WARNING                                                     \
    "rate_messages without prefetch lets jobs pile up in a slow consumer, "    \
    "which then starts them in a burst; set prefetch to the number of jobs "   \
    "that a consumer runs at a time"

/* Does SHARE_RATE_WARNING apply? */
static inline bool share_rate_is_loose(const struct share_policy *p)
{
    return p->rate_messages != 0 && !p->sink && p->prefetch == 0 &&
           p->max_inflight == 0;
}

/* Does the policy hold jobs back? QoS 0 messages pass such limits. */
static inline bool share_limits_deliveries(const struct share_policy *p)
{
    return !p->sink && !p->stream &&
           (p->paused || p->rate_messages != 0 || p->max_inflight != 0);
}

#endif
