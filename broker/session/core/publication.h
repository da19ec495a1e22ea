/* A message while it is routed to its receivers.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CORE_PUBLICATION_H
#define BROKER_SESSION_CORE_PUBLICATION_H

#include "broker/mqtt/message.h"
#include "broker/session/session.h"

/* ---- a message on its way to receivers: views, or a message */
struct publication {
    struct bytes topic, properties, payload;
    struct message *message; /* NULL until somebody must keep it */
    uint64_t origin, expires_ms;
    uint64_t now_ms; /* cluster time */
    uint32_t hash;   /* of the topic; 0: not computed */
    uint8_t qos;
    bool retain;
    bool owned;  /* the reference is the publication's */
    bool logged; /* the machine has it, and serves whom it serves */
    uint16_t encoded_bits;
    struct publication_encoded {
        const uint8_t *p;
        uint32_t len;
        uint32_t id_at;
    } encoded[12];
};

void publication_of(struct publication *p, const struct session_host *h,
                    struct message *m);
struct message *publication_message(struct publication *p);
static inline void publication_close(struct publication *p)
{
    if (p->owned) {
        message_unref(p->message);
        p->owned = false;
    }
}
uint32_t publication_hash(struct publication *p); /* of the topic, not 0 */

/* For a group's message that is in no queue: has it expired on its way to this
 * worker? It is then counted as dropped. An interval of 0 does not count. */
bool publication_drop_if_late(const struct session_host *h,
                              const struct message *m);

#endif
