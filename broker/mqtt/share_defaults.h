/* The built-in policy of the option durable_queues.
 *
 * A *lasting* group is a $queue, or behaves as one: it waits long for its
 * consumers, and refuses publishers when it is full. Any other $share group may
 * be the remains of one look at a topic, so it does neither.
 *
 * From SHARED_QUEUES_LEVEL on, both kinds store their messages and have the
 * same attempts and delays. Below it, the defaults of a $share group cover only
 * the messages that a transient group stores. Pure. */
#ifndef BROKER_MQTT_SHARE_DEFAULTS_H
#define BROKER_MQTT_SHARE_DEFAULTS_H

#include "broker/mqtt/share.h"

#define SHARE_DEFAULTS_SETTING "durable_queues"

/* The first is for a lasting group that has had a member at QoS 1 or 2. */
#define SHARE_QUEUE_LINGER_S   604800U
#define SHARE_DEFAULT_LINGER_S 3600U
/* The nine back-offs between these attempts add up to 511 s. */
#define SHARE_DEFAULT_DELIVERIES  10U
#define SHARE_DEFAULT_RETRY_MIN_S 1U
/* With shorter back-offs, a job gets as many attempts as fit into this time. */
#define SHARE_DEFAULT_RETRY_SPAN_S 540U

/* Completes a policy to which all of the user's settings have been applied.
 * `group` is the group's name, and `level` the feature level. */
void share_defaults_apply(struct share_policy *p, struct bytes group,
                          uint32_t level);
/* Makes it lasting if it has durable=true, or if a library has subscribed. */
void share_defaults_promote(struct share_policy *p, bool is_job_queue,
                            uint32_t level);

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
