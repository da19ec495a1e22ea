/* The built-in policy of the option durable_queues. In a $queue it covers all
 * messages. In a $share group it covers only those that a transient group
 * stores, because the MQTT standard governs the others. Pure. */
#ifndef BROKER_MQTT_SHARE_DEFAULTS_H
#define BROKER_MQTT_SHARE_DEFAULTS_H

#include "broker/mqtt/share.h"

#define SHARE_DEFAULTS_SETTING "durable_queues"

/* A queue that has had a member at QoS 1 or 2 waits longer than other groups.
 */
#define SHARE_QUEUE_LINGER_S   604800U
#define SHARE_DEFAULT_LINGER_S 3600U
/* The nine back-offs between these attempts add up to 511 s. */
#define SHARE_DEFAULT_DELIVERIES  10U
#define SHARE_DEFAULT_RETRY_MIN_S 1U
/* With shorter back-offs, a job gets as many attempts as fit into this time. */
#define SHARE_DEFAULT_RETRY_SPAN_S 540U

/* Completes a policy to which all of the user's settings have been applied.
 * `group` is the group's name. */
void share_defaults_apply(struct share_policy *p, struct bytes group);

static inline bool share_is_default(const struct share_policy *p,
                                    enum share_keyword keyword)
{
    return (p->defaults & keyword) != 0;
}

/* Has the operator chosen that the group ends with its last member? */
static inline bool share_never_lingers(const struct share_policy *p)
{
    return (p->named & SHARE_LINGER) != 0 && p->linger_s == 0 && !p->declared;
}

#endif
