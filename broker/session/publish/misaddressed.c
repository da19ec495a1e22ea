#include "broker/session/publish/misaddressed.h"

#include "base/counter.h"
#include "base/discard.h"
#include "broker/mqtt/typos.h"
#include "broker/mqtt/unforwarded.h"
#include "broker/session/core/mount.h"

static bool is_unforwarded(const struct publishing *w)
{
    const struct session *s = w->session;
    const struct session_access *a = &s->host->access;
    return (unforwarded_is(w->packet.topic, UNFORWARDED_IN) ||
            unforwarded_is(w->packet.topic, UNFORWARDED_OUT)) &&
           a->is_bridge != NULL && a->is_bridge(a->ctx, s->listener);
}

static const char *error_of(const struct publishing *w)
{
    if (is_unforwarded(w)) {
        return "a bridge could not forward it; the log has the cause";
    }
    const char *refusal = host_state(w->session->host)->refusal;
    return refusal != NULL ? refusal
                           : "$queue and $share are only for subscribing; "
                             "publish to the topic without this prefix";
}

bool misaddressed_redirect(struct publishing *w)
{
    struct session *s = w->session;
    const struct packet_publish *p = &w->packet;
    struct topic_publish to = {.kind = TOPIC_DELAYED,
                               .topic = topic_intended(p->topic)};
    if (to.topic.len == 0 || !topic_within_limits(s, to.topic) ||
        (mount_of(s).len > 0 && !mount_topic(s, &to))) {
        return false;
    }
    if (publisher_gets_reason(w) && !is_unforwarded(w)) {
        host_state(s->host)->refusal = error_of(w);
        return false;
    }
    w->topic = to;
    w->address_error = error_of(w);
    if (!w->is_step) {
        w->address = p->topic;
    }
    w->is_step = false; /* its key stays free for the corrected message */
    host_state(s->host)->refusal = NULL;
    return true;
}

void misaddressed_check_unmatched(struct bytes topic)
{
    if (typo_resembles_delayed(topic)) {
        counter_add(COUNTER_MESSAGES_MISADDRESSED, 1);
        discard_note(COUNTER_MESSAGES_MISADDRESSED, topic, 1);
    }
}
