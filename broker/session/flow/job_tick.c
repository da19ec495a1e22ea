#include "broker/session/flow/job_tick.h"

#include "base/report/mistake.h"
#include "broker/session/core/hold.h"
#include "broker/session/core/host_state.h"
#include "broker/session/flow/handback.h"
#include "broker/session/flow/job_list.h"
#include "broker/session/flow/job_report.h"
#include "broker/session/flow/job_skip.h"
#include "broker/session/flow/job_store.h"
#include "broker/session/flow/jobs.h"
#include "broker/session/flow/shared.h"
#include "broker/session/flow/window.h"
#include "broker/session/pacing/job_clock.h"

#include <assert.h>

static struct job_list *active_list(const struct list *link)
{
    return container_of(link, struct job_list, active_link);
}

/* ---- stalls */

static bool has_waited(const struct job_list *l)
{
    return l->reserved_count > 0 &&
           l->consumer->session->host->now_ms >=
               held_job_of(l->reserved.next)->since_ms + JOB_STALL_MS;
}

static void set_stalled(struct job_list *l, bool stalled)
{
    struct consumer *c = l->consumer;
    if (stalled == l->stalled) {
        return;
    }
    l->stalled = stalled;
    l->stalled_ms = c->session->host->now_ms;
    c->stalled_count = stalled ? c->stalled_count + 1 : c->stalled_count - 1;
}

void job_tick_review(struct job_list *l)
{
    assert(l->member != 0);
    set_stalled(l, has_waited(l) ||
                       (l->stalled && !l->left && !jobs_have_room(l)));
    job_report_pace(l);
}

bool job_tick_keep_place(struct job_list *l)
{
    const struct session_host *h = l->consumer->session->host;
    assert(l->reserved_count == 0);
    if (l->stalled && !l->left) {
        /* PACE, the other member's RETURN, and the claim of a QoS 2 job. */
        uint64_t commits_ms = UINT64_C(3) * host_state(h)->commit_ms;
        l->kept_until_ms = h->now_ms + commits_ms + JOB_KEEP_MS;
        (void)job_list_use(l);
        set_stalled(l, false);
        job_report_pace(l);
    }
    return h->now_ms < l->kept_until_ms;
}

void job_tick_progress(struct job_list *l)
{
    struct consumer *c = l->consumer;
    if (l->stalled && !has_waited(l)) {
        set_stalled(l, false);
    }
    job_report_pace(l);
    if (c->stalled_count == 0 || !jobs_have_room(l)) {
        return;
    }
    LIST_FOREACH_LINK (it, &c->active) {
        if (active_list(it)->stalled) {
            job_tick_review(active_list(it));
        }
    }
}

/* Spreads the newest reservations evenly over this member and the takers. */
static void pass_on(struct job_list *l)
{
    struct session *s = l->consumer->session;
    if (!has_waited(l) || s->host->now_ms < l->passed_ms + JOB_STALL_MS) {
        return;
    }
    l->passed_ms = s->host->now_ms;
    l->consumer->transient_stalled = true;
    shared_room_update(s);
    const struct router_member *takers[JOB_PASS_MAX];
    size_t count = shared_takers(s, l->group, takers, JOB_PASS_MAX);
    size_t n = l->reserved_count - l->reserved_count / (count + 1);
    n = n < JOB_PASS_MAX ? n : JOB_PASS_MAX;
    struct list *it = &l->reserved;
    for (size_t i = 0; i < n; i++) {
        it = it->prev;
    }
    for (size_t i = 0; i < n && count > 0; i++) {
        struct held_job *job = held_job_of(it);
        it = it->next;
        if (shared_pass_to(s->host, job->message, l->group,
                           takers[i % count])) {
            job_list_unreserve(job);
            held_job_free(job);
        }
    }
}

/* ---- time-outs */

/* Is the job behind one whose group allows more time? */
static bool is_behind_longer_job(const struct held_job *job)
{
    const struct held_job *first = held_job_of(job->list->consumer->sent.next);
    return first->list->ack_timeout_s == 0 ||
           first->list->ack_timeout_s > job->list->ack_timeout_s;
}

static void time_out(struct consumer *c)
{
    struct session *s = c->session;
    /* Acknowledgements may be waiting in a socket that the node does not read.
     */
    if (hold_delays_acks(s)) {
        return;
    }
    struct list *from = NULL;
    struct held_job *job = NULL;
    while ((job = job_clock_next_overdue(c, from)) != NULL) {
        from = job->link.next;
        job_report_return(job->list);
        job->defaulted = job->list->default_ack_timeout;
        bool excused = job_clock_classify(job) == JOB_EXCUSED;
        if (excused && !job->defaulted && !c->unordered &&
            is_behind_longer_job(job)) {
            mistake_note(MISTAKE_SHORT_TIMEOUT, session_client_id(s));
        }
        job_report_timed_out(job, excused);
        jobs_revoke_sent(job);
    }
    if (c->blocked) {
        handback_disconnect(s);
    }
}

/* ---- all together */

static void tick_list(struct job_list *l)
{
    const struct session_host *h = l->consumer->session->host;
    if (l->reserved_count == 0 && l->sent_count == 0 && !l->stalled &&
        h->now_ms >= l->used_ms + WINDOW_IDLE_MS) {
        job_report_idle(l);
        job_list_retire(l);
    } else if (l->member != 0) {
        job_tick_review(l);
    } else {
        job_store_list(l);
        pass_on(l);
    }
}

static void tick_consumer(struct consumer *c)
{
    struct session *s = c->session;
    time_out(c);
    if (s->state != SESSION_CONNECTED) {
        return;
    }
    job_skip_passed(c);
    /* A handler that has thrown can leave its connection open but dead. */
    bool may_grow =
        !c->window.fragile || s->received_packets != c->packets_at_send;
    if (c->adaptive && may_grow && consumer_in_flight(c) > 0) {
        (void)job_window_tick(&c->window, s->host->now_ms,
                              consumer_window_used(c), c->due_ms);
    }
    LIST_FOREACH_LINK (it, &c->active) {
        job_list_wake(active_list(it));
    }
    window_pump(s);
    LIST_FOREACH_SAFE (it, &c->active) {
        tick_list(active_list(it));
    }
    consumer_review(c);
    shared_room_update(s);
}

void job_tick(struct session_host *h)
{
    struct list *consumers = &host_state(h)->consumers;
    LIST_FOREACH_SAFE (it, consumers) {
        struct consumer *c = container_of(it, struct consumer, tick_link);
        if (c->session->state == SESSION_CONNECTED) {
            tick_consumer(c);
        }
    }
    h->jobs_due_ms = list_empty(consumers) ? 0 : h->now_ms + JOB_TICK_MS;
}
