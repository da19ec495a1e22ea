#include "broker/session/publish/step_request.h"

#include "base/counter.h"
#include "broker/mqtt/job_request.h"
#include "broker/session/core/audit.h"
#include "broker/session/flow/acks.h"
#include "broker/session/publish/refused.h"
#include "broker/session/step.h"

enum step_refusal step_request_read(struct publishing *w)
{
    struct packet_publish *p = &w->packet;
    if (!w->is_step) {
        w->step = (struct step){0};
        w->address = p->topic;
    }
    size_t topic_len = p->topic.len;
    enum step_refusal refusal = step_parse_topic(&w->step, &p->topic);
    if (p->topic.len != topic_len) {
        w->same_topic = bytes_equal(p->topic, buf_bytes(&w->publisher->topic));
    }
    if (refusal == STEP_OK) {
        refusal = step_parse_properties(&w->step, p->properties.raw);
    }
    w->is_step = !step_is_empty(&w->step);
    return refusal != STEP_OK ? refusal
                              : step_check(&w->step, p->topic, p->qos);
}

int step_request_refuse(struct publishing *w, enum step_refusal refusal)
{
    struct session *s = w->session;
    const struct packet_publish *p = &w->packet;
    /* A consumer would go on to complete the job that it has reported. */
    bool is_kept = refused_is_kept(w, LETTER_BAD_REQUEST) &&
                   !job_request_is_topic(p->topic);
    int taken = TAKEN;
    if (is_kept) {
        taken =
            refused_keep(w, LETTER_INVALID_TOPIC, step_refusal_text(refusal));
    } else {
        count_received(w);
    }
    if (taken == TAKEN_NOT) {
        return taken;
    }
    counter_add(COUNTER_PACKETS_PUBLISH_ERROR, 1);
    counter_add(COUNTER_MESSAGES_DROPPED, 1);
    counter_add(COUNTER_STEPS_MALFORMED, 1);
    audit_refused(s, AUDIT_STEP_REFUSED, p->topic, step_refusal_code(refusal),
                  step_refusal_text(refusal));
    if (is_kept) {
        return taken;
    }
    if (p->qos == 0 || s->version != MQTT_5_0) {
        session_extra(s)->cause = step_refusal_text(refusal);
        return -step_refusal_code(refusal);
    }
    acks_refuse_step(s, ack_type(p->qos), p->id, refusal);
    return TAKEN;
}

void step_request_describe(const struct publishing *w,
                           const struct router_match *match, struct command *c)
{
    struct buf *list = &host_state(w->session->host)->step_properties;
    buf_clear(list);
    step_put_forwarded(list, &w->step, c->publish.message.properties);
    c->publish.message.properties = buf_bytes(list);
    step_describe(c, &w->step,
                  (struct delayed_owner){.name = session_username(w->session)});
    c->publish.step.subscribed = has_subscriber(w->session->host, match);
}
