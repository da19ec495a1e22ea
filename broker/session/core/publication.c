#include "broker/session/core/publication.h"

#include "base/counter.h"
#include "base/hash.h"
#include "broker/mqtt/message.h"
#include "broker/session/core/host_state.h"
#include "broker/session/session.h"

void publication_of(struct publication *p, const struct session_host *h,
                    struct message *m)
{
    p->topic = message_topic(m);
    p->properties = message_properties(m);
    p->payload = message_payload(m);
    p->message = m;
    p->owned = false;
    p->origin = m->origin;
    p->expires_ms = m->expires_ms;
    p->now_ms = host_cluster_ms(h);
    p->hash = 0;
    p->qos = m->qos;
    p->retain = m->retain;
    p->logged = false;
    p->encoded_bits = 0;
}

struct message *publication_message(struct publication *p)
{
    if (p->message == NULL) {
        p->message = message_create(
            &(struct message_parts){.topic = p->topic,
                                    .properties = p->properties,
                                    .payload = p->payload,
                                    .qos = p->qos,
                                    .retain = p->retain,
                                    .origin = p->origin,
                                    .published_ms = p->now_ms,
                                    .expires_ms = p->expires_ms});
        p->owned = true;
    }
    return p->message;
}

uint32_t publication_hash(struct publication *p)
{
    if (p->hash == 0) {
        p->hash = (uint32_t)hash_bytes(p->topic.p, p->topic.len);
        p->hash += p->hash == 0 ? 1 : 0;
    }
    return p->hash;
}

bool publication_drop_if_late(const struct session_host *h,
                              const struct message *m)
{
    if (m->expires_ms <= m->published_ms ||
        m->expires_ms > host_cluster_ms(h)) {
        return false;
    }
    counter_add(COUNTER_DELIVERY_DROPPED, 1);
    counter_add(COUNTER_DELIVERY_DROPPED_EXPIRED, 1);
    return true;
}
