/* A bridge publishes a message that it cannot forward to its own node, with one
 * of these prefixes before the local topic. The node keeps it in $misaddressed.
 */
#ifndef BROKER_MQTT_UNFORWARDED_H
#define BROKER_MQTT_UNFORWARDED_H

#include "base/bytes.h"

#define UNFORWARDED_IN  "$share/$bridge-in/"
#define UNFORWARDED_OUT "$share/$bridge-out/"

static inline bool unforwarded_is(struct bytes topic, const char *prefix)
{
    size_t len = strlen(prefix);
    return topic.len > len && memcmp(topic.p, prefix, len) == 0;
}

#endif
