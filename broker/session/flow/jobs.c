#include "broker/session/flow/jobs.h"

#include "base/counter.h"
#include "base/mem.h"
#include "broker/session/core/group_rights.h"
#include "broker/session/core/host_state.h"
#include "broker/session/core/rights.h"
#include "broker/session/flow/acks.h"
#include "broker/session/flow/backpressure.h"
#include "broker/session/flow/handback.h"
#include "broker/session/flow/job_list.h"
#include "broker/session/flow/job_report.h"
#include "broker/session/flow/job_skip.h"
#include "broker/session/flow/job_store.h"
#include "broker/session/flow/job_tick.h"
#include "broker/session/flow/joining.h"
#include "broker/session/flow/overflow.h"
#include "broker/session/flow/returns.h"
#include "broker/session/flow/shared.h"
#include "broker/session/flow/window.h"
#include "broker/session/pacing/job_clock.h"
#include "broker/session/session.h"

#include <assert.h>

/* ---- room */

static uint32_t greater(uint32_t a, uint32_t b)
{
    return a > b ? a : b;
}

/* A client may still hold the packet ids of resent jobs, so they do not wait
 * for the window to grow. */
INLINED uint32_t adaptive_limit(const struct consumer *c, bool resent)
{
    uint32_t limit = job_window_limit(&c->window);
    return resent && !job_window_follows_hang(&c->window)
               ? greater(limit, JOB_WINDOW_CONCURRENT)
               : limit;
}

INLINED bool list_has_room(const struct job_list *l, bool resent)
{
    uint32_t limit =
        l->prefetch != 0
            ? l->prefetch
            : job_list_cap(l, adaptive_limit(l->consumer, resent)) +
                  l->skipped_count;
    return l->sent_count < limit &&
           !joining_withholds(l->consumer->session, l->group);
}

INLINED bool takes_jobs(const struct consumer *c)
{
    const struct session *s = c->session;
    return window_has_common_room(s) && c->unsubscribing == 0 &&
           !host_state(s->host)->draining;
}

INLINED bool connection_has_room(const struct consumer *c, bool resent)
{
    uint32_t limit =
        greater(c->adaptive ? adaptive_limit(c, resent) : 0, c->prefetch_max);
    return consumer_window_used(c) < limit && takes_jobs(c);
}

INLINED bool has_room(const struct job_list *l)
{
    return list_has_room(l, false) && connection_has_room(l->consumer, false);
}

bool jobs_have_room(const struct job_list *l)
{
    return has_room(l);
}

/* Call when a job of this list is sent or acknowledged. */
INLINED void keep_place_for_rate(const struct job_list *l)
{
    struct consumer *c = l->consumer;
    if (l->interval_ms != 0 && l->interval_ms <= JOB_PACED_INTERVAL_MAX_MS &&
        l->priority > 0) {
        const struct session_host *h = c->session->host;
        c->paced_priority = l->priority;
        c->paced_interval_ms = l->interval_ms;
        c->paced_until_ms = h->now_ms + l->interval_ms + JOB_KEEP_MS +
                            UINT64_C(2) * host_state(h)->commit_ms;
    }
}

/* ---- consumers that publish in their jobs */

INLINED enum job_publishing publishing_of(const struct consumer *c)
{
    const struct session *s = c->session;
    if (s->publisher->messages == c->published) {
        return c->published_several ? JOB_PUBLISHED_EARLIER
                                    : JOB_PUBLISHED_NOTHING;
    }
    return s->sent_packets == c->answered || acks_open(s) > 0 ||
                   s->out->bytes > 0
               ? JOB_PUBLISH_PENDING
               : JOB_PUBLISH_ANSWERED;
}

INLINED void forget_publishing(struct consumer *c)
{
    const struct session *s = c->session;
    if (s->publisher != NULL) {
        c->published = s->publisher->messages;
    }
    c->answered = s->sent_packets;
}

/* Call after leave_window(), if the consumer has ended the job. */
INLINED void adapt_window(struct consumer *c, const struct held_job *job)
{
    uint64_t now_ms = c->session->host->now_ms;
    bool in_order = c->sent.next == &job->link;
    if (c->session->publisher != NULL) {
        /* A mix of QoS 1 and 2 is no sign of a pool. */
        job_window_published(&c->window, now_ms, publishing_of(c),
                             consumer_in_flight(c), in_order || !c->unordered);
        c->published_several =
            c->session->publisher->messages > c->published + 1;
        forget_publishing(c);
    }
    job_skip_passed(c);
    job_window_acked(&c->window, now_ms, job->packet_id,
                     consumer_window_used(c), in_order);
}

/* ---- sending */

static struct delivery delivery_of(const struct held_job *job)
{
    return (struct delivery){.ids = &job->subscription_id,
                             .id_count = job->subscription_id != 0,
                             .id = job->packet_id,
                             .qos = job->qos,
                             .retain = job->retain,
                             .dup = job->dup};
}

/* Frees a job that the client may not or cannot receive. Its group offers it to
 * another member. */
static void refuse(struct held_job *job)
{
    struct session *s = job->list->consumer->session;
    if (job->seq != 0) {
        returns_add(s, job->seq, COMMAND_ACK_REFUSED);
    } else if (job->id != 0) {
        returns_refuse_member(s, job->list->group, job->id);
    }
    held_job_free(job);
}

static void deny(struct held_job *job)
{
    struct session *s = job->list->consumer->session;
    job->list->refused = job->list->ordered;
    if (job->seq != 0) {
        window_deny_durable(s, job->seq, job->qos, job->begun);
        job_report_refused(s);
    } else {
        shared_deny(s, &(struct inflight_shared){.message = job->message,
                                                 .group = job->list->group,
                                                 .entry = job->id});
    }
    held_job_free(job);
}

/* [MQTT-3.3.2-5] */
static void drop_expired(struct held_job *job)
{
    struct session *s = job->list->consumer->session;
    session_extra(s)->dropped_expired++;
    counter_add(COUNTER_DELIVERY_DROPPED, 1);
    counter_add(COUNTER_DELIVERY_DROPPED_EXPIRED, 1);
    if (job->id != 0) {
        /* It ends without a consumer, which the history records as expiry. The
         * acknowledgement below still frees the session's copy. */
        returns_group(s->host, job->list->group, job->id, 0, COMMAND_ACK_GROUP);
    }
    if (job->seq != 0) {
        returns_add(s, job->seq, COMMAND_ACK_DONE);
    } else if (job->id != 0) {
        returns_add_member(s, job->list->group, job->id);
    }
    held_job_free(job);
}

INLINED void enter_window(struct held_job *job, uint32_t bytes)
{
    struct job_list *l = job->list;
    struct consumer *c = l->consumer;
    struct session *s = c->session;
    struct receiver *r = s->receiver;
    struct inflight_entry *e = inflight_add(&r->outgoing, job->packet_id);
    e->state = job->qos == 1 ? INFLIGHT_PUBACK : INFLIGHT_PUBREC;
    e->kind = INFLIGHT_JOB;
    e->bytes = bytes;
    e->job = job;
    if (s->window_adapts) {
        send_order_add(&c->order, &r->outgoing, e);
    }
    if (r->jobs_in_flight++ == 0) {
        forget_publishing(c);
    }
    r->unacked_bytes += bytes;
    if (l->sent_count++ == 0) {
        l->began_ms = s->host->now_ms;
    }
    host_state(s->host)->shared_unacked++;
    c->packets_at_send = s->received_packets;
    job_clock_start(job);
    job_window_sent(&c->window, s->host->now_ms, job->packet_id, job->qos,
                    consumer_window_used(c));
    if (l->member == 0) {
        ledger_hold_sole(&s->host->pool.ledger, job->message);
        return;
    }
    message_unref(job->message);
    job->message = NULL;
    l->sent_number =
        job->number > l->sent_number ? job->number : l->sent_number;
    r->sent_seq = job->seq > r->sent_seq ? job->seq : r->sent_seq;
}

INLINED void leave_window(struct inflight_entry *e, bool acked)
{
    const struct held_job *job = e->job;
    struct job_list *l = job->list;
    struct session *s = l->consumer->session;
    assert(!e->revoked && l->sent_count > 0);
    s->receiver->jobs_in_flight--;
    s->receiver->unacked_bytes -= e->bytes;
    l->sent_count--;
    l->skipped_count -= e->skipped;
    send_order_remove(&l->consumer->order, &s->receiver->outgoing, e, acked);
    host_state(s->host)->shared_unacked--;
    if (l->member == 0) {
        ledger_release_sole(&s->host->pool.ledger, job->message);
    }
    l->consumer->acked_ms = s->host->now_ms;
    job_list_wake(l);
}

/* Takes the job, whose packet id is free. */
INLINED void write_numbered(struct held_job *job, struct publication *p,
                            const struct delivery *d)
{
    if (delivery_write(job->list->consumer->session, p, d)) {
        enter_window(job, (uint32_t)p->payload.len);
    } else {
        refuse(job);
    }
}

/* Takes the job. */
static void write_job(struct held_job *job, struct publication *p)
{
    struct session *s = job->list->consumer->session;
    job->packet_id =
        job->seq != 0 ? command_delivery_id(job->seq) : window_take_id(s);
    const struct inflight_entry *e = window_find(s, job->packet_id);
    if (e != NULL) {
        if (inflight_seq(e) != job->seq) {
            handback_disconnect(s); /* a revoked delivery still has the id */
        }
        held_job_free(job);
        return;
    }
    const struct delivery d = delivery_of(job);
    if (job->id != 0 && !delivery_fits(s, p, &d)) {
        session_extra(s)->dropped_too_large++;
        job->list->refused = job->list->ordered;
        refuse(job);
    } else {
        write_numbered(job, p, &d);
    }
}

static void send_reservation(struct held_job *job)
{
    struct session *s = job->list->consumer->session;
    struct publication p;
    job_list_unreserve(job);
    publication_of(&p, s->host, job->message);
    if (!job->resent && delivery_expired(s->host, job->message)) {
        drop_expired(job);
    } else if (!group_rights_may_have(s, &p, job->qos, job->retain,
                                      job->list->group)) {
        deny(job);
    } else if (job->overdue && s->version == MQTT_5_0 &&
               job_clock_has_defaulted(job->list->consumer, job->id)) {
        refuse(job); /* [MQTT-4.4.0-1] */
    } else if (job->list->refused && !job->resent) {
        /* It may have the key of a refused job, which another member gets. */
        job_report_return(job->list);
        held_job_free(job);
    } else {
        keep_place_for_rate(job->list);
        write_job(job, &p);
    }
}

/* NULL if the list only keeps its turn; see job_tick_keep_place(). */
static struct held_job *first_of(const struct job_list *l)
{
    return l->reserved_count > 0 ? held_job_of(l->reserved.next) : NULL;
}

static uint64_t waiting_since_ms(const struct job_list *l)
{
    if (l->kept_until_ms != 0) {
        return 0; /* it has won this turn already */
    }
    return l->reserved_count > 0 ? first_of(l)->since_ms : l->stalled_ms;
}

/* A serial consumer would start any job before the rate's next one. Only a job
 * that outlasts the interval costs the rate a slot. A list with a rate of its
 * own would lose more slots by waiting. */
static bool yields_to_rate(const struct job_list *l)
{
    const struct consumer *c = l->consumer;
    uint64_t now_ms = c->session->host->now_ms;
    return l->priority < c->paced_priority && now_ms < c->paced_until_ms &&
           l->job_ms > c->paced_interval_ms && l->interval_ms == 0 &&
           now_ms < waiting_since_ms(l) + JOB_PACED_WAIT_MAX_MS &&
           (consumer_window_used(c) + 1 >= jobs_window(c) ||
            (c->adaptive && job_window_is_serial(&c->window)));
}

static struct job_list *next_list(const struct consumer *c)
{
    bool by_age =
        c->sent_order % JOB_OLDEST_INTERVAL == JOB_OLDEST_INTERVAL - 1;
    struct job_list *next = NULL;
    for (unsigned i = SHARE_PRIORITY_MAX + 1; i-- > 0;) {
        if (list_empty(&c->ready[i])) {
            continue;
        }
        struct job_list *l =
            container_of(c->ready[i].next, struct job_list, ready_link);
        if (yields_to_rate(l)) {
            continue;
        }
        if (next == NULL ||
            (by_age && waiting_since_ms(l) <= waiting_since_ms(next))) {
            next = l;
        }
    }
    return next;
}

void jobs_pump(struct consumer *c)
{
    struct session *s = c->session;
    struct job_list *l = NULL;
    while (s->state != SESSION_CLOSING && (l = next_list(c)) != NULL) {
        struct held_job *job = first_of(l);
        bool resent = job != NULL && job->resent;
        if (!connection_has_room(c, resent) ||
            (job != NULL && job->seq != 0 && !window_is_next(s, job->seq))) {
            return;
        }
        bool fits = list_has_room(l, resent);
        if (job == NULL && fits && job_tick_keep_place(l)) {
            return;
        }
        /* A list at its own limit stays out until one of its jobs ends. */
        list_remove(&l->ready_link);
        l->kept_until_ms = 0;
        if (job != NULL && fits) {
            send_reservation(job);
            job_list_wake(l);
        }
    }
}

/* ---- arrivals */

void jobs_give(struct session *s, struct publication *p, struct delivery *d,
               uint64_t group)
{
    assert(d->qos > 0 && d->id_count <= 1);
    struct job_list *l = job_list_transient(s, group);
    struct message *m = publication_message(p);
    (void)job_list_use(l);
    bool waits = l->reserved_count > 0 || !has_room(l);
    enum overflow overflow = waits ? window_check_limits(s, m) : OVERFLOW_NONE;
    if (overflow == OVERFLOW_DROP) {
        overflow_count_drop(s);
        return;
    }
    struct held_job *job = mem_alloc(sizeof(*job));
    *job = (struct held_job){.list = l,
                             .message = message_ref(m),
                             .subscription_id = d->id_count > 0 ? d->ids[0] : 0,
                             .qos = d->qos,
                             .retain = d->retain};
    if (!waits) {
        job->packet_id = d->id = window_take_id(s);
        write_numbered(job, p, d);
    } else if (overflow == OVERFLOW_DISCONNECT) {
        job_list_reserve(job); /* another member gets it */
        overflow_disconnect(s);
    } else {
        job_list_reserve(job);
        if (joining_withholds(s, group)) {
            overflow_exempt(s, m);
        }
        backpressure_note(s);
    }
    shared_room_update(s);
}

/* A claimed job may be running. It must not wait for the jobs of a group that
 * the worker has rejoined earlier, or the worker would abandon it. */
static bool is_urgent_claim(const struct held_job *job)
{
    const struct job_list *l = job->list;
    const struct session *s = l->consumer->session;
    return job->resent && job->seq == 0 && first_of(l) == job &&
           list_has_room(l, true) && s->state != SESSION_CLOSING &&
           takes_jobs(l->consumer);
}

void jobs_deliver(struct session *s, struct exchange_delivery *x)
{
    assert(x->qos > 0 && x->subscription_ids == NULL);
    struct job_list *l = job_list_durable(s, &x->job);
    if (!x->job.resent && x->job.epoch <= l->returned_epoch) {
        return;
    }
    bool queued = x->kind == EXCHANGE_DELIVER;
    struct held_job *job = mem_alloc(sizeof(*job));
    *job = (struct held_job){
        .list = l,
        .message = message_ref(x->message),
        .id = x->job.id,
        .number = x->job.number,
        .attempt = x->job.attempt,
        .seq = queued ? x->seq : 0,
        .subscription_id = x->subscription_id,
        .qos = x->qos < x->message->qos ? x->qos : x->message->qos,
        .retain =
            queued ? x->retain : x->message->retain && x->retain_as_published,
        .dup = queued && x->dup,
        .begun = x->begun,
        .overdue = x->job.overdue,
        .resent = x->job.resent};
    l->group = x->group;
    l->qos2 = job->qos == 2;
    l->interval_ms = x->job.interval_ms;
    struct job_window *window = &l->consumer->window;
    window->fragile = x->job.fragile && !window->fixed;
    window->once =
        l->single_attempt || (l->qos2 && !queued && !l->redeliver_qos2);
    bool was_idle = job_list_use(l);
    job_list_reserve(job);
    if (is_urgent_claim(job)) {
        send_reservation(job);
    }
    window_pump(s);
    if (was_idle) {
        job_report_pace(l);
    }
}

void jobs_resume_released(struct session *s, const struct exchange_delivery *x)
{
    uint16_t packet_id = command_delivery_id(x->seq);
    if (!x->job.resent || window_find(s, packet_id) != NULL) {
        return;
    }
    struct held_job *job = mem_alloc(sizeof(*job));
    *job = (struct held_job){.list = job_list_durable(s, &x->job),
                             .id = x->job.id,
                             .number = x->job.number,
                             .attempt = x->job.attempt,
                             .seq = x->seq,
                             .packet_id = packet_id,
                             .qos = 2,
                             .resent = true};
    job->list->group = x->group;
    (void)job_list_use(job->list);
    enter_window(job, 0);
    /* Half an exchange would be the lowest time for the connection's life. */
    job->list->consumer->window.control.timed_id = 0;
}

/* ---- notices */

/* Its sent jobs stay in the window until the client acknowledges them. */
static void leave(struct job_list *l)
{
    struct consumer *c = l->consumer;
    LIST_FOREACH_SAFE (it, &l->reserved) {
        struct held_job *job = held_job_of(it);
        job_list_unreserve(job);
        if (job->seq != 0) {
            refuse(job);
        } else {
            held_job_free(job);
        }
    }
    (void)u64map_remove(&c->members, l->member);
    c->last = NULL;
    l->left = true;
    l->ack_timeout_s = 0;
    l->default_ack_timeout = false;
}

void jobs_notice(struct session *s, const struct exchange_delivery *x)
{
    struct job_list *l = job_list_durable(s, &x->job);
    (void)job_list_use(l);
    if (x->kind == EXCHANGE_JOB_RECALL) {
        job_report_return(l);
    } else if (x->kind == EXCHANGE_JOB_LEFT) {
        leave(l);
    }
    window_pump(s);
    job_tick_review(l);
}

/* ---- acknowledgements and revocations */

void jobs_acked(struct session *s, struct inflight_entry *e)
{
    struct held_job *job = e->job;
    struct job_list *l = job->list;
    struct consumer *c = l->consumer;
    (void)job_list_use(l);
    if (e->revoked) {
        s->receiver->revoked--;
        l->revoked_count--;
        c->acked_ms = s->host->now_ms;
    } else {
        if (e->skipped) {
            job_skip_note_finished(job);
        }
        leave_window(e, true);
        adapt_window(c, job);
    }
    job_clock_stop(job, e->revoked);
    l->job_ms = s->host->now_ms - l->began_ms;
    l->began_ms = s->host->now_ms;
    keep_place_for_rate(l);
    inflight_remove(&s->receiver->outgoing, e);
    held_job_free(job);
    c->transient_stalled &= c->transient_count > 0;
    if (s->waiting != NULL || c->reserved_count > 0 || c->stalled_count > 0) {
        c->yields = true;
        window_pump(s);
    } else {
        shared_room_relieve(s);
    }
    if (l->member != 0 || c->stalled_count > 0) {
        job_tick_progress(l);
    }
}

void jobs_revoke_sent(struct held_job *job)
{
    struct session *s = job->list->consumer->session;
    struct inflight_entry *e = window_find(s, job->packet_id);
    assert(e != NULL && e->job == job && job->id != 0);
    leave_window(e, false);
    job_clock_revoke(job);
    job->list->revoked_count++;
    if (job->defaulted) {
        (void)handback_count_spared(s, e);
    } else {
        handback_count_revoked(s, e);
    }
}

void jobs_fail_sent(struct held_job *job)
{
    struct job_list *l = job->list;
    struct consumer *c = l->consumer;
    struct session *s = c->session;
    struct inflight_entry *e = window_find(s, job->packet_id);
    assert(e != NULL && e->job == job && job->id != 0);
    leave_window(e, true);
    adapt_window(c, job);
    c->progress_ms = job->restart_ms = s->host->now_ms;
    job_clock_revoke(job);
    job->failed = true;
    l->revoked_count++;
    if (handback_count_spared(s, e)) {
        window_pump(s);
        job_tick_progress(l);
    }
}

static struct held_job *find_revoked(const struct list *jobs,
                                     const struct exchange_delivery *x)
{
    LIST_FOREACH_LINK (it, jobs) {
        struct held_job *job = held_job_of(it);
        if (x->group == 0 ? job->seq == x->seq
                          : job->id == x->seq && job->list->group == x->group) {
            return job;
        }
    }
    return NULL;
}

bool jobs_revoke(struct session *s, const struct exchange_delivery *x)
{
    struct consumer *c = consumer_of(s);
    if (c == NULL) {
        return false;
    }
    struct held_job *job = find_revoked(&c->sent, x);
    if (job != NULL) {
        jobs_revoke_sent(job);
        return true;
    }
    LIST_FOREACH_LINK (it, &c->active) {
        const struct job_list *l =
            container_of(it, struct job_list, active_link);
        job = l->member != 0 ? find_revoked(&l->reserved, x) : NULL;
        if (job == NULL) {
            continue;
        }
        job_list_unreserve(job);
        if (job->seq != 0) {
            refuse(job); /* this frees its number */
        } else {
            held_job_free(job);
        }
        return true;
    }
    return false;
}

/* ---- transient groups */

void jobs_purge_expired(struct consumer *c)
{
    LIST_FOREACH_LINK (link, &c->active) {
        struct job_list *l = container_of(link, struct job_list, active_link);
        if (l->member != 0) {
            continue;
        }
        LIST_FOREACH_SAFE (it, &l->reserved) {
            struct held_job *job = held_job_of(it);
            if (delivery_expired(c->session->host, job->message)) {
                job_list_unreserve(job);
                drop_expired(job);
            }
        }
    }
}

/* False if the job is lost: the group has no other member, or its QoS 2
 * delivery has begun [MQTT-4.8.2-5]. */
static bool pass_on(const struct held_job *job, bool sent)
{
    struct session_host *h = job->list->consumer->session->host;
    struct inflight_shared shared = {.message = job->message,
                                     .group = job->list->group};
    return !(sent && job->qos == 2) && shared_pass_on(h, &shared);
}

/* Empties the list. Returns how many jobs of a transient group are lost. */
static uint64_t give_up_reservations(struct job_list *l)
{
    uint64_t lost = 0;
    while (l->reserved_count > 0) {
        struct held_job *job = held_job_of(l->reserved.next);
        job_list_unreserve(job);
        lost += l->member == 0 && !pass_on(job, false);
        held_job_free(job);
    }
    return lost;
}

void jobs_unsubscribing(struct session *s)
{
    consumer_get(s)->unsubscribing++;
}

void jobs_unsubscribed(struct session *s)
{
    struct consumer *c = consumer_of(s);
    assert(c != NULL && c->unsubscribing > 0);
    c->unsubscribing--;
    c->next_extended_ms = s->host->now_ms + JOB_EXTENDED_INTERVAL_MS;
    LIST_FOREACH_LINK (it, &c->active) {
        struct job_list *l = container_of(it, struct job_list, active_link);
        if (l->member == 0 && l->reserved_count > 0 &&
            shared_has_only_others(s, l->group)) {
            uint64_t lost = give_up_reservations(l);
            counter_add(COUNTER_DELIVERY_DROPPED, lost);
        }
    }
    window_pump(s);
}

/* ---- the end */

static uint64_t give_up_sent(struct consumer *c)
{
    uint64_t lost = 0;
    LIST_FOREACH_SAFE (it, &c->sent) {
        struct held_job *job = held_job_of(it);
        struct inflight_entry *e = window_find(c->session, job->packet_id);
        leave_window(e, false);
        inflight_remove(&c->session->receiver->outgoing, e);
        list_remove(it);
        lost += job->list->member == 0 && !job_store_sent(job) &&
                !pass_on(job, true);
        held_job_free(job);
    }
    return lost;
}

uint64_t jobs_close(struct session *s)
{
    struct consumer *c = consumer_of(s);
    if (c == NULL) {
        return 0;
    }
    assert(s->state == SESSION_CLOSING);
    consumer_note_hang(c);
    uint64_t lost = give_up_sent(c);
    LIST_FOREACH_SAFE (it, &c->revoked) {
        struct held_job *job = held_job_of(it);
        if (job->list->left) {
            (void)job_list_use(job->list); /* so that it is found and freed */
        }
        inflight_remove(&s->receiver->outgoing, window_find(s, job->packet_id));
        list_remove(it);
        held_job_free(job);
    }
    LIST_FOREACH_LINK (it, &c->active) {
        lost += give_up_reservations(
            container_of(it, struct job_list, active_link));
    }
    consumer_destroy(c);
    return lost;
}
