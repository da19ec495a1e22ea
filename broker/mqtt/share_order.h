/* Whether an ordered group keeps its order when a job fails. Pure. */
#ifndef BROKER_MQTT_SHARE_ORDER_H
#define BROKER_MQTT_SHARE_ORDER_H

#include "broker/mqtt/share.h"

#define SHARE_ORDER_WARNING                                                    \
    "ordered=true with a hash strategy lets later jobs of a key pass one "     \
    "that fails; set max_inflight_per_key=1 or prefetch=1 for strict order"

/* The effective max_inflight_per_key; 0: no limit. Before level 4, `ordered`
 * needed a hash strategy and set no limit. Consumers that acknowledge in
 * batches rely on that, so it stays. */
static inline uint32_t share_key_limit(const struct share_policy *p)
{
    bool strict = p->ordered && p->strategy != SHARE_HASH_TOPIC &&
                  p->strategy != SHARE_HASH_CLIENTID;
    return strict && p->max_inflight_per_key == 0 ? 1 : p->max_inflight_per_key;
}

/* Does SHARE_ORDER_WARNING apply? */
static inline bool share_order_is_loose(const struct share_policy *p)
{
    return p->ordered && !p->sink && share_key_limit(p) == 0 &&
           p->prefetch != 1 && p->max_inflight != 1;
}

#endif
