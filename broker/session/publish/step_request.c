#include "broker/session/publish/step_request.h"

#include "base/counter.h"
#include "broker/mqtt/job_request.h"
#include "broker/mqtt/levels.h"
#include "broker/session/core/audit.h"
#include "broker/session/core/mount.h"
#include "broker/session/core/rights.h"
#include "broker/session/flow/acks.h"
#include "broker/session/publish/refused.h"
#include "broker/session/step.h"

static enum step_refusal check_result(const struct publishing *w)
{
    const struct session *s = w->session;
    if (!s->retain_available || s->host->level < JOB_ANSWERS_LEVEL) {
        return STEP_RESULT_UNAVAILABLE;
    }
    bool fits = topic_within_limits(s, w->step.result) &&
                mount_of(s).len + w->step.result.len <= UINT16_MAX;
    return fits ? STEP_OK : STEP_BAD_RESULT;
}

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
    if (refusal == STEP_OK && w->step.result.len > 0) {
        refusal = check_result(w);
    }
    w->is_step = !step_is_empty(&w->step);
    if (w->step.set.action != JOB_SET_NONE &&
        w->session->host->level < JOB_SETS_LEVEL) {
        return STEP_SET_LEVEL;
    }
    return refusal != STEP_OK ? refusal
                              : step_check(&w->step, p->topic, p->qos);
}

enum session_decision step_request_authorize(const struct publishing *w)
{
    struct session *s = w->session;
    if (w->step.result.len == 0 || !rights_decided(s, SESSION_ACTION_PUBLISH)) {
        return SESSION_ALLOW;
    }
    struct buf topic = {0};
    buf_add(&topic, mount_of(s).p, mount_of(s).len);
    buf_add(&topic, w->step.result.p, w->step.result.len);
    const struct session_request request = {.action = SESSION_ACTION_PUBLISH,
                                            .topic = buf_bytes(&topic),
                                            .qos = 1,
                                            .retain = true};
    enum session_decision decision = rights_ask(s, &request, true);
    buf_close(&topic);
    if (decision == SESSION_DENY) {
        host_state(s->host)->refusal =
            "job-result-topic: this client may not publish a retained message "
            "to that topic";
    }
    return decision;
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
    step_put_forwarded(list, &w->step, c->publish.message.properties,
                       mount_of(w->session));
    c->publish.message.properties = buf_bytes(list);
    step_describe(c, &w->step,
                  (struct delayed_owner){.name = session_username(w->session)});
    c->publish.step.subscribed = has_subscriber(w->session->host, match);
}
