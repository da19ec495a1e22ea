#include "broker/session/publish/job_failure.h"

#include "base/counter.h"
#include "broker/mqtt/job_request.h"
#include "broker/session/core/audit.h"
#include "broker/session/flow/acks.h"
#include "broker/session/flow/job_report.h"
#include "broker/session/flow/jobs.h"
#include "broker/session/flow/returns.h"
#include "broker/session/publish/refused.h"

/* A delivery from memory can get an id later (see job_store.h), but it has no
 * assignment number, without which the state machine ignores a report. */
static bool is_named(const struct held_job *job, const struct job_request *r)
{
    return job->list->member != 0 && job->id == r->id &&
           (r->attempt == 0 || r->attempt == job->attempt);
}

/* The unacknowledged deliveries that a request names. */
struct deliveries {
    struct held_job *latest; /* of those that no request has ended */
    bool has_ended;
};

static struct deliveries find_deliveries(const struct consumer *c,
                                         const struct job_request *r)
{
    struct deliveries found = {0};
    const struct list *lists[] = {&c->revoked, &c->sent};
    for (size_t i = 0; i < 2; i++) {
        LIST_FOREACH_LINK (it, lists[i]) {
            struct held_job *job = held_job_of(it);
            if (is_named(job, r) && job->failed) {
                found.has_ended = true;
            } else if (is_named(job, r)) {
                found.latest = job;
            }
        }
    }
    return found;
}

static enum step_refusal check(const struct publishing *w,
                               const struct job_request *r,
                               struct deliveries found)
{
    const struct held_job *job = found.latest;
    if (job == NULL) {
        return found.has_ended ? STEP_OK : STEP_JOB_NOT_HELD;
    }
    /* It may be a repeat, from this connection or from the last one. */
    if (r->attempt == 0 &&
        (found.has_ended || (w->packet.dup && !job->resent))) {
        return STEP_JOB_AMBIGUOUS;
    }
    bool may_retry = job->qos < 2 || job->list->redeliver_qos2;
    return may_retry || r->failure.action == JOB_FAIL ? STEP_OK : STEP_JOB_QOS2;
}

static int acknowledge(struct publishing *w)
{
    begin_qos2(w);
    if (w->packet.qos > 0) {
        answer_now(w, REASON_SUCCESS);
    }
    return TAKEN;
}

void job_failure_note_refusal(const struct publishing *w,
                              enum step_refusal refusal)
{
    const struct packet_publish *p = &w->packet;
    const struct consumer *c = consumer_of(w->session);
    bool is_repeat = refusal == STEP_JOB_AMBIGUOUS && p->dup;
    struct job_request request;
    if (c == NULL || is_repeat || !job_request_is_topic(p->topic) ||
        job_request_parse(&request, p->topic, p->properties.raw) ==
            STEP_BAD_JOB_TOPIC) {
        return;
    }
    const struct list *lists[] = {&c->revoked, &c->sent};
    for (size_t i = 0; i < 2; i++) {
        LIST_FOREACH_LINK (it, lists[i]) {
            if (is_named(held_job_of(it), &request)) {
                held_job_of(it)->refusal = (uint8_t)refusal;
            }
        }
    }
}

/* A client that gets no reason code would go on to complete its failed job, so
 * it is disconnected. A mere repeat must not cost it its other jobs. If it is
 * not marked as one, it is kept like any other refused message. */
static int refuse(struct publishing *w, enum step_refusal refusal)
{
    struct session *s = w->session;
    bool may_repeat =
        refusal == STEP_JOB_NOT_HELD || refusal == STEP_JOB_AMBIGUOUS;
    bool is_kept =
        may_repeat && !w->packet.dup && refused_is_kept(w, LETTER_BAD_REQUEST);
    int taken = TAKEN;
    if (is_kept) {
        taken = refused_keep(w, LETTER_BAD_REQUEST, step_refusal_text(refusal));
    } else {
        count_received(w);
    }
    if (taken == TAKEN_NOT) {
        return taken;
    }
    job_failure_note_refusal(w, refusal);
    counter_add(COUNTER_PACKETS_PUBLISH_ERROR, 1);
    audit_refused(s, AUDIT_STEP_REFUSED, w->packet.topic,
                  step_refusal_code(refusal), step_refusal_text(refusal));
    if (publisher_gets_reason(w) && w->has_waited) {
        acks_explain(s, w->slot, refusal);
        acks_answer(s, w->slot, step_refusal_code(refusal));
        return TAKEN;
    }
    if (publisher_gets_reason(w)) {
        acks_refuse_step(s, ack_type(w->packet.qos), w->packet.id, refusal);
        return TAKEN;
    }
    if (may_repeat) {
        return is_kept ? taken : acknowledge(w);
    }
    session_extra(s)->cause = step_refusal_text(refusal);
    return -step_refusal_code(refusal);
}

/* Each delivery is reported once, so this needs no backpressure. */
static void propose(struct publishing *w, const struct held_job *job,
                    struct job_failure failure)
{
    struct session *s = w->session;
    const struct packet_publish *p = &w->packet;
    uint8_t error[JOB_TRACE_MAX];
    if (failure.action == JOB_RELEASE && job->qos == 2) {
        failure.action = JOB_RETRY;
    }
    failure.error = job_trace_clean(error, p->payload);
    if (p->qos == 0) {
        job_report_failed(job, &failure);
        returns_post_now(s); /* in one command, its PUBACK would apply first */
        return;
    }
    begin_qos2(w);
    w->topic.topic = p->topic;
    returns_post_now(s);
    job_report_failed(job, &failure);
    returns_post_awaited(s, await_answer(w, PENDING_LOG));
}

int job_failure_handle(struct publishing *w)
{
    struct consumer *c = consumer_of(w->session);
    struct job_request request;
    enum step_refusal refusal =
        job_request_parse(&request, w->packet.topic, w->packet.properties.raw);
    if (refusal != STEP_OK) {
        return refuse(w, refusal);
    }
    const struct deliveries found =
        c != NULL ? find_deliveries(c, &request) : (struct deliveries){0};
    refusal = check(w, &request, found);
    if (refusal != STEP_OK) {
        return refuse(w, refusal);
    }
    count_received(w);
    if (found.latest == NULL) {
        return acknowledge(w);
    }
    propose(w, found.latest, request.failure);
    /* The client may mean a copy that has timed out. */
    LIST_FOREACH_LINK (it, &c->revoked) {
        held_job_of(it)->failed |= is_named(held_job_of(it), &request);
    }
    if (!found.latest->failed) {
        jobs_fail_sent(found.latest);
    }
    return TAKEN;
}
