/* A QoS 1 or 2 message that the session refuses, and whose MQTT 3 client gets a
 * plain acknowledgement. That is sent only when $misaddressed has the message.
 * A bridge cannot report an excessive size to the publisher either.
 * The functions return an enum session_taken, or a negated reason code.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_PUBLISH_REFUSED_H
#define BROKER_SESSION_PUBLISH_REFUSED_H

#include "broker/mqtt/letter_reason.h"
#include "broker/mqtt/levels.h"
#include "broker/session/publish/publishing.h"

static inline bool refused_is_kept(const struct publishing *w,
                                   enum letter_reason reason)
{
    const struct session *s = w->session;
    return (s->version != MQTT_5_0 ||
            (s->own_bridge && reason == LETTER_TOO_LARGE)) &&
           w->packet.qos > 0 && s->host->level >= REFUSED_MESSAGES_LEVEL;
}

/* Call if refused_is_kept(). LETTER_NOT_AUTHORIZED and LETTER_TOO_LARGE need a
 * valid w->topic. `error` is a static text, or NULL for the reason's own.
 * Clears host_state.refusal. */
int refused_keep(struct publishing *w, enum letter_reason reason,
                 const char *error);
/* Stores a message that is addressed to the list, at its login's pace. */
int refused_store(struct publishing *w);

#endif
