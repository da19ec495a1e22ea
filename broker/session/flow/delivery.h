/* Encodes a PUBLISH for a subscriber, and fans a message out to the
 * subscribers of this worker.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_FLOW_DELIVERY_H
#define BROKER_SESSION_FLOW_DELIVERY_H

#include "broker/mqtt/message.h"
#include "broker/session/core/publication.h"
#include "broker/session/core/session_state.h"
#include "broker/session/session.h"

struct delivery {
    const uint32_t *ids; /* subscription ids */
    uint32_t id_count;
    uint16_t id; /* packet id */
    uint8_t qos;
    bool retain, dup;
};
bool delivery_expired(const struct session_host *h, const struct message *m);
/* Writes it into the outbox; false when it is larger than the client takes
 * (counted): it then counts as delivered [MQTT-3.1.2-25]. */
bool delivery_write(struct session *s, struct publication *p,
                    const struct delivery *d);
/* Whether it is within the client's Maximum Packet Size. */
bool delivery_fits(const struct session *s, const struct publication *p,
                   const struct delivery *d);
void delivery_qos0(struct session *s, struct publication *p,
                   const struct delivery *d);
/* A live message for a subscription that is not shared. For `settled`, see
 * replay_holds(). */
void delivery_give(struct session *s, struct publication *p, struct delivery *d,
                   bool settled);
/* To every subscription here; returns whether there was any receiver. */
void delivery_fanout(struct session_host *h, struct publication *p,
                     const struct router_match *match);

/* A message for every subscription of this worker. */
void host_give_all(struct session_host *h, struct message *m, bool logged);

#endif
