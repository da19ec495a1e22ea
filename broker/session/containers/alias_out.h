/* The topic aliases that we give one client (MQTT 5.0 §3.3.2.3.4), for one
 * connection. A topic gets one when it is sent a second time within a few
 * topics; when all are given, that of the topic unused for longest, if that was
 * long enough ago for the change to pay.
 * Private to broker/session. Owner: the session's worker. Limits: `max` topics
 * of ALIAS_OUT_BYTES together. */
#ifndef BROKER_SESSION_CONTAINERS_ALIAS_OUT_H
#define BROKER_SESSION_CONTAINERS_ALIAS_OUT_H

#include "base/bytes.h"

#include <stdint.h>

/* A shorter topic costs less than its alias. */
#define ALIAS_OUT_WORTH 4u
#define ALIAS_OUT_BYTES (64u << 10)

struct alias_out;

struct alias_use {
    uint16_t alias; /* 0: none */
    bool known;     /* to the client: the topic need not be sent */
};

/* max >= 1 */
struct alias_out *alias_out_create(uint16_t max);
/* How to send a topic now; `hash` is any good one of it. */
struct alias_use alias_out_find(struct alias_out *t, struct bytes topic,
                                uint32_t hash);
/* Empty if the alias is unused or `t` is NULL. Linear in `max`. */
struct bytes alias_out_topic(const struct alias_out *t, uint16_t alias);
/* The topic was sent together with the alias that find() proposed just now. */
void alias_out_set(struct alias_out *t, struct bytes topic, uint32_t hash,
                   uint16_t alias);
void alias_out_close(struct alias_out *t); /* accepts NULL */

#endif
