#include "broker/session/publish/refused.h"

#include "broker/session/core/hold.h"
#include "broker/session/core/mount.h"
#include "broker/session/publish/durable.h"
#include "broker/session/publish/gate.h"
#include "broker/session/publish/refusal_pace.h"
#include "broker/session/publish/route.h"

#include <assert.h>

static const char *error_of(const struct publishing *w,
                            enum letter_reason reason)
{
    if (reason == LETTER_NOT_AUTHORIZED) {
        return "the client has no permission to publish to this topic";
    }
    if (reason == LETTER_TOO_LARGE) {
        return step_refusal_text(STEP_TOO_LARGE);
    }
    if (reason == LETTER_PLUGIN) {
        return "a plugin refused the message, or made it invalid";
    }
    return topic_within_limits(w->session, w->packet.topic)
               ? "the topic is reserved or malformed"
               : "the topic exceeds max_topic_length or max_topic_levels";
}

int refused_keep(struct publishing *w, enum letter_reason reason,
                 const char *error)
{
    assert(refused_is_kept(w, reason));
    if (!w->is_step && w->address_error == NULL) {
        w->address = w->packet.topic;
    }
    bool has_topic =
        reason == LETTER_NOT_AUTHORIZED || reason == LETTER_TOO_LARGE;
    struct bytes topic = has_topic ? w->topic.topic : w->address;
    w->topic = (struct topic_publish){.kind = TOPIC_DELAYED, .topic = topic};
    w->address_error = error != NULL ? error : error_of(w, reason);
    w->refusal = (uint8_t)reason;
    w->is_step = false; /* its key stays free for a later attempt */
    host_state(w->session->host)->refusal = NULL;
    return refused_store(w);
}

int refused_store(struct publishing *w)
{
    struct session *s = w->session;
    assert(w->address_error != NULL);
    if (w->has_waited) { /* a request about a job, which leaves the gate */
        return publish_log(w, find_route(w), false);
    }
    size_t bytes = w->packet.payload.len + w->packet.topic.len;
    if (!s->own_bridge && !refusal_pace_admits(s, bytes)) {
        return hold_session(s, HOLD_RATE, TAKEN_NOT);
    }
    int taken = gate_take_message(w, NULL);
    if (!s->own_bridge && taken >= 0 && taken != TAKEN_NOT) {
        refusal_pace_charge(s, bytes);
    }
    return taken;
}
