/* The notice that a subscriber lags, on its way to the worker of the publisher.
 * broker/session/flow/backpressure.h has the rules. */
#ifndef BROKER_MQTT_LAG_NOTICE_H
#define BROKER_MQTT_LAG_NOTICE_H

#include <stdbool.h>
#include <stdint.h>

struct lag_notice {
    uint64_t subscriber; /* unique in the cluster; not 0 */
    uint64_t publisher;  /* a message's origin; 0: no publisher need wait */
    bool is_sole;        /* no other receiver on its node got that message */
};

#endif
