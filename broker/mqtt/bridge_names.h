/* Names and sizes on which a bridge and the rest of the broker agree. */
#ifndef BROKER_MQTT_BRIDGE_NAMES_H
#define BROKER_MQTT_BRIDGE_NAMES_H

#include "base/bytes.h"

/* The user of the bridges' local sessions. */
#define BRIDGE_USERNAME "bridge"
/* Unacknowledged messages of such a session. */
#define BRIDGE_WINDOW 18000U

/* With a bridge's local client ID, it names the session that stores the refused
 * incoming messages. No CONNECT can carry the NUL [MQTT-1.5.4-2]. */
#define BRIDGE_INCOMING_PREFIX "$bridge-in/\0"

static inline struct bytes bridge_incoming_prefix(void)
{
    return bytes_of(BRIDGE_INCOMING_PREFIX, sizeof BRIDGE_INCOMING_PREFIX - 1);
}

static inline bool bridge_is_incoming_id(struct bytes client_id)
{
    struct bytes prefix = bridge_incoming_prefix();
    struct reader r = reader_of(client_id);
    return bytes_equal(reader_bytes(&r, prefix.len), prefix);
}

#define BRIDGE_STATE_PREFIX "$SYS/broker/connection/"
#define BRIDGE_STATE_SUFFIX "/state"

/* Is it the topic on which the bridge with this client ID reports its state? */
static inline bool bridge_is_state_topic(struct bytes topic,
                                         struct bytes client_id)
{
    struct reader r = reader_of(topic);
    return bytes_equal_str(reader_bytes(&r, sizeof BRIDGE_STATE_PREFIX - 1),
                           BRIDGE_STATE_PREFIX) &&
           client_id.len > 0 &&
           bytes_equal(reader_bytes(&r, client_id.len), client_id) &&
           bytes_equal_str(reader_bytes(&r, reader_left(&r)),
                           BRIDGE_STATE_SUFFIX);
}

static inline bool bridge_is_state(struct bytes topic, struct bytes payload,
                                   struct bytes client_id)
{
    return (bytes_equal_str(payload, "0") || bytes_equal_str(payload, "1")) &&
           bridge_is_state_topic(topic, client_id);
}

#endif
