#include "broker/session/flow/job_report.h"

#include "base/saturating.h"
#include "broker/mqtt/job_request.h"
#include "broker/session/core/host_state.h"
#include "broker/session/flow/job_list.h"
#include "broker/session/flow/returns.h"

#include <assert.h>

static uint16_t lesser(uint32_t a, uint32_t b)
{
    assert(b <= UINT16_MAX);
    return (uint16_t)(a < b ? a : b);
}

/* ---- PACE */

/* From an acknowledgement to the delivery that it releases. */
static uint32_t commit_ms(const struct session *s, bool two_commits)
{
    uint32_t one_ms = host_state(s->host)->commit_ms + 1; /* rounded up */
    return lesser(two_commits ? 2 * one_ms : one_ms, JOB_COMMIT_MAX_MS);
}

/* The state machine counts skipped messages as in flight, so each reported
 * number includes them. A change matters if it is a quarter of the rest. */
static bool differs(uint32_t reported, uint32_t now, uint32_t skipped)
{
    uint32_t change = now > reported ? now - reported : reported - now;
    return change > 0 && change * 4 + skipped >= reported;
}

static void report_pace(struct job_list *l, uint32_t window, uint32_t limit,
                        uint32_t rate_per_s)
{
    struct session *s = l->consumer->session;
    uint32_t max = WINDOW_ALLOWANCE_MAX;
    if (s->host->memory != SESSION_MEMORY_AMPLE) {
        max = l->prefetch > JOB_TIGHT_ALLOWANCE ? l->prefetch
                                                : JOB_TIGHT_ALLOWANCE;
    }
    uint32_t allowance =
        window_allowance(limit, rate_per_s, commit_ms(s, l->qos2));
    /* If this node fails, such reservations become dead letters. A rate from
     * the first few jobs is no reason to risk many. */
    uint64_t proven = limit + max_u64(l->consumer->acked_order, 1);
    if (l->consumer->window.once && allowance > proven) {
        allowance = (uint32_t)proven;
    }
    uint32_t skipped = l->prefetch == 0 ? l->skipped_count : 0;
    const struct job_pace pace = {
        .window = (uint16_t)(lesser(window, max) + skipped),
        .limit = (uint16_t)(lesser(limit, max) + skipped),
        .allowance = (uint16_t)(lesser(allowance, max) + skipped),
        .stalled = l->stalled};
    const struct job_pace *last = &l->reported;
    /* The consumer may be waiting for these jobs, and acknowledge nothing. */
    bool urgent = pace.stalled != last->stalled ||
                  (skipped > 0 && pace.limit > last->allowance) ||
                  (pace.limit > last->limit &&
                   (pace.limit <= JOB_WINDOW_CONCURRENT || last->limit == 0));
    if (!urgent && !differs(last->window, pace.window, skipped) &&
        !differs(last->limit, pace.limit, skipped) &&
        !differs(last->allowance, pace.allowance, skipped)) {
        return;
    }
    urgent |= pace.limit > last->allowance;
    l->reported = pace;
    returns_report(
        s,
        &(struct command_report){.kind = REPORT_PACE,
                                 .member = l->member,
                                 .serial = ++s->receiver->pace_serial,
                                 .window = pace.window,
                                 .limit = pace.limit,
                                 .allowance = pace.allowance,
                                 .stalled = pace.stalled},
        urgent);
}

void job_report_pace(struct job_list *l)
{
    if (l->member == 0 || l->left) {
        return;
    }
    const struct job_window *w = &l->consumer->window;
    uint32_t window = job_list_window(l);
    bool raised = l->prefetch == 0 && w->silence_window > window;
    report_pace(l, window, raised ? w->silence_window : window,
                job_window_rate(w));
}

void job_report_idle(struct job_list *l)
{
    if (l->member == 0 || l->left) {
        return;
    }
    uint32_t window = l->prefetch != 0
                          ? job_list_window(l)
                          : job_list_cap(l, l->consumer->window.control.floor);
    report_pace(l, window, window, 0);
}

void job_report_session_pace(struct session *s)
{
    struct receiver *r = s->receiver;
    uint32_t allowance = window_allowance(
        r->control.window, r->control.rate_per_s, commit_ms(s, false));
    if (allowance < SESSION_ALLOWANCE_MIN ||
        s->host->memory != SESSION_MEMORY_AMPLE) {
        allowance = SESSION_ALLOWANCE_MIN;
    }
    allowance += r->order.skipped_count;
    if (!differs(r->allowance, allowance, r->order.skipped_count)) {
        return;
    }
    r->allowance = (uint16_t)allowance;
    returns_report(s,
                   &(struct command_report){.kind = REPORT_PACE,
                                            .serial = ++r->pace_serial,
                                            .allowance = allowance},
                   false);
}

/* ---- RETURN, TIMED_OUT, FAILED */

void job_report_return(struct job_list *l)
{
    assert(l->member != 0);
    l->refused = false;
    if (l->left || l->epoch <= l->returned_epoch) {
        return;
    }
    l->returned_epoch = l->epoch;
    returns_report(l->consumer->session,
                   &(struct command_report){.kind = REPORT_RETURN,
                                            .member = l->member,
                                            .number = l->sent_number,
                                            .epoch = l->epoch},
                   true);
    LIST_FOREACH_SAFE (it, &l->reserved) {
        struct held_job *job = held_job_of(it);
        if (!job->resent) {
            job_list_unreserve(job);
            held_job_free(job);
        }
    }
}

void job_report_timed_out(const struct held_job *job, bool excused)
{
    returns_report(job->list->consumer->session,
                   &(struct command_report){.kind = REPORT_TIMED_OUT,
                                            .member = job->list->member,
                                            .number = job->number,
                                            .job = job->id,
                                            .excused = excused},
                   true);
}

void job_report_failed(const struct held_job *job,
                       const struct job_failure *failure)
{
    if (job->list->ordered) {
        job_report_return(job->list); /* later jobs may have the same key */
    }
    returns_report(job->list->consumer->session,
                   &(struct command_report){.kind = REPORT_FAILED,
                                            .member = job->list->member,
                                            .number = job->number,
                                            .job = job->id,
                                            .failure = *failure},
                   true);
}

/* ---- EXTENDED */

void job_report_extended(struct consumer *c)
{
    const struct session_host *h = c->session->host;
    if (c->next_extended_ms == 0 || h->now_ms < c->next_extended_ms) {
        return;
    }
    c->next_extended_ms = h->now_ms + JOB_EXTENDED_INTERVAL_MS;
    returns_report(c->session,
                   &(struct command_report){.kind = REPORT_EXTENDED}, true);
}

/* ---- RIGHTS */

void job_report_refused(struct session *s)
{
    struct consumer *c = consumer_get(s);
    if (list_empty(&c->refuser_link)) {
        list_push_back(&host_state(s->host)->refusers, &c->refuser_link);
    }
    c->refused_generation = s->host->access_generation;
}

void job_report_rights(struct session_host *h)
{
    struct host_state *st = host_state(h);
    if (st->refusers_generation == h->access_generation) {
        return;
    }
    st->refusers_generation = h->access_generation;
    LIST_FOREACH_SAFE (it, &st->refusers) {
        struct consumer *c = container_of(it, struct consumer, refuser_link);
        /* It may have refused again since the change. */
        if (c->refused_generation != h->access_generation) {
            list_remove(it);
        }
        returns_report(c->session,
                       &(struct command_report){.kind = REPORT_RIGHTS}, true);
    }
}

/* ---- CLOSED */

/* Clients cannot send these reason codes. */
static bool is_fault_of_node(const struct session *s)
{
    return s->reason == REASON_SERVER_SHUTTING_DOWN ||
           s->reason == REASON_USE_ANOTHER_SERVER ||
           s->reason == REASON_SERVER_BUSY ||
           s->reason == REASON_SERVER_UNAVAILABLE ||
           (!s->host->alone && !host_has_lease(s->host));
}

void job_report_closed(const struct session *s, struct command_closed *closed,
                       struct buf *sent)
{
    const struct consumer *c = consumer_of(s);
    closed->sent_known = true;
    if (c == NULL) {
        return;
    }
    closed->excused = c->blocked || is_fault_of_node(s);
    size_t cursor = 0;
    uint64_t member = 0;
    const struct job_list *l = NULL;
    while ((l = u64map_next(&c->members, &cursor, &member)) != NULL) {
        if (l->sent_number != 0) {
            command_sent_put(sent,
                             &(struct command_sent){.member = member,
                                                    .number = l->sent_number});
        }
    }
    closed->sent = buf_bytes(sent);
}
