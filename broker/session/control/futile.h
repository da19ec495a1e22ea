/* Subscriptions and options that are valid MQTT, but can have no effect.
 * Owner: the session's worker. */
#ifndef BROKER_SESSION_CONTROL_FUTILE_H
#define BROKER_SESSION_CONTROL_FUTILE_H

#include "broker/mqtt/topic.h"

struct session;

/* Is the client's filter under a prefix that only other brokers implement, or
 * whose messages no subscriber gets? */
bool futile_filter(const struct session *s, struct bytes full);

/* Warns of what has no effect in a subscription that is granted, because
 * working clients send it. Each case is logged once in a process. */
void futile_options_log(const struct session *s, const struct topic_filter *t,
                        bool no_local, bool has_offset);

#endif
