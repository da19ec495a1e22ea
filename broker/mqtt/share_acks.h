/* What a queue does by default about consumers that do not acknowledge their
 * jobs: those at QoS 0, and those that stay silent. Pure. */
#ifndef BROKER_MQTT_SHARE_ACKS_H
#define BROKER_MQTT_SHARE_ACKS_H

#include "broker/mqtt/share.h"

/* Without ack_timeout_s, a QoS 1 job returns to its queue after this time. Its
 * consumer may only be slow. So unlike ack_timeout_s, this uses no attempt,
 * does not end the connection, and does not apply where a second delivery would
 * break a promise of the policy. */
#define SHARE_DEFAULT_ACK_TIMEOUT_S 1800U

/* Sets bars_qos0 and default_ack_timeout in an otherwise complete policy.
 * `own_words` is the stored policy of this very group, and `level` the
 * cluster's feature level. */
void share_acks_apply(struct share_policy *p, struct bytes group,
                      struct bytes filter, struct bytes own_words,
                      uint32_t level);

/* The time-out that users are shown, in seconds; 0: none. */
static inline uint32_t share_ack_timeout_s(const struct share_policy *p)
{
    return p->default_ack_timeout ? SHARE_DEFAULT_ACK_TIMEOUT_S
                                  : p->ack_timeout_s;
}

#endif
