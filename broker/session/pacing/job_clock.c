#include "broker/session/pacing/job_clock.h"

#include "base/saturating.h"
#include "broker/mqtt/share_acks.h"
#include "broker/session/core/host_state.h"

#include <assert.h>

static uint64_t now_of(const struct consumer *c)
{
    return c->session->host->now_ms;
}

/* 0: none. */
static uint64_t timeout_ms_of(const struct held_job *job)
{
    bool is_default = job->list->default_ack_timeout && job->qos == 1;
    return UINT64_C(1000) * (is_default ? SHARE_DEFAULT_ACK_TIMEOUT_S
                                        : job->list->ack_timeout_s);
}

static void note_deadline(struct consumer *c, uint64_t due_ms)
{
    c->due_ms = due_ms < c->due_ms ? due_ms : c->due_ms;
}

/* Restarts the clocks of the sent jobs from `link` on. */
static void restart_from(struct consumer *c, const struct list *link,
                         uint64_t at_ms)
{
    if (link != &c->sent) {
        struct held_job *job = held_job_of(link);
        job->restart_ms = max_u64(job->restart_ms, at_ms);
    }
}

/* The unacknowledged job that was sent first. There is at least one. */
static const struct held_job *oldest_of(const struct consumer *c)
{
    const struct held_job *oldest =
        list_empty(&c->sent) ? NULL : held_job_of(c->sent.next);
    LIST_FOREACH_LINK (it, &c->revoked) {
        if (oldest == NULL || held_job_of(it)->order < oldest->order) {
            oldest = held_job_of(it);
        }
    }
    assert(oldest != NULL);
    return oldest;
}

void job_clock_start(struct held_job *job)
{
    struct consumer *c = job->list->consumer;
    if (list_empty(&c->sent) && !consumer_awaits_retry(c)) {
        /* Silence does not count while the consumer holds nothing. It goes on
         * if its last job timed out, and is 0 if that was acknowledged. */
        c->progress_ms += now_of(c) - c->acked_ms;
    }
    job->order = ++c->sent_order;
    job->since_ms = now_of(c);
    list_push_back(&c->sent, &job->link);
    if (timeout_ms_of(job) != 0) {
        note_deadline(c, now_of(c) + timeout_ms_of(job));
    }
}

/* For a job that is not the oldest. Returns the first one sent after it. */
static __attribute__((noinline)) const struct list *
stop_out_of_order(const struct held_job *job, bool revoked)
{
    struct consumer *c = job->list->consumer;
    if (!c->unordered) {
        /* QoS 1 and 2 complete independently, even in an in-order client. */
        const struct held_job *oldest = oldest_of(c);
        c->unordered = oldest != job && oldest->qos == job->qos;
    }
    const struct list *next = revoked ? c->sent.next : job->link.next;
    while (revoked && next != &c->sent &&
           held_job_of(next)->order < job->order) {
        next = next->next;
    }
    return next;
}

void job_clock_stop(struct held_job *job, bool revoked)
{
    struct consumer *c = job->list->consumer;
    bool is_oldest = c->sent.next == &job->link && list_empty(&c->revoked);
    const struct list *next =
        is_oldest ? job->link.next : stop_out_of_order(job, revoked);
    restart_from(c, next, now_of(c));
    list_remove(&job->link);
    c->acked_order = max_u64(c->acked_order, job->order);
    c->progress_ms = now_of(c);
}

void job_clock_revoke(struct held_job *job)
{
    struct consumer *c = job->list->consumer;
    restart_from(c, job->link.next, job->restart_ms);
    list_remove(&job->link);
    job->revoked_order = c->sent_order;
    list_push_back(&c->revoked, &job->link);
}

struct held_job *job_clock_next_overdue(struct consumer *c, struct list *from)
{
    if (from == NULL) {
        if (now_of(c) < c->due_ms) {
            return NULL;
        }
        c->due_ms = UINT64_MAX;
        from = c->sent.next;
    }
    for (struct list *it = from; it != &c->sent; it = it->next) {
        struct held_job *job = held_job_of(it);
        restart_from(c, it->next, job->restart_ms);
        if (timeout_ms_of(job) == 0) {
            continue;
        }
        uint64_t due_ms =
            max_u64(job->since_ms, job->restart_ms) + timeout_ms_of(job);
        if (due_ms <= now_of(c)) {
            return job;
        }
        note_deadline(c, due_ms);
    }
    return NULL;
}

uint64_t job_clock_oldest_ms(const struct consumer *c)
{
    assert(!list_empty(&c->sent));
    const struct held_job *job = held_job_of(c->sent.next);
    return now_of(c) - max_u64(job->since_ms, job->restart_ms);
}

uint64_t job_clock_skipped_ms(const struct consumer *c)
{
    uint64_t oldest_ms = now_of(c);
    uint64_t restart_ms = 0;
    for (const struct list *it = c->sent.next;
         it != &c->sent && held_job_of(it)->order < c->acked_order;
         it = it->next) {
        const struct held_job *job = held_job_of(it);
        restart_ms = max_u64(restart_ms, job->restart_ms);
        uint64_t since_ms = max_u64(job->since_ms, restart_ms);
        if (job->list->ack_timeout_s == 0 && since_ms < oldest_ms) {
            oldest_ms = since_ms;
        }
    }
    return now_of(c) - oldest_ms;
}

/* ---- who is to blame */

/* Was an earlier, unacknowledged job unexpired when this one was sent? */
static bool waited_behind_another(const struct held_job *job)
{
    const struct consumer *c = job->list->consumer;
    if (c->sent.next != &job->link) {
        return true;
    }
    for (const struct list *it = c->revoked.prev;
         it != &c->revoked && held_job_of(it)->revoked_order >= job->order;
         it = it->prev) {
        if (held_job_of(it)->order < job->order) {
            return true;
        }
    }
    return false;
}

static bool has_revoked_other_than(const struct consumer *c, uint64_t id)
{
    LIST_FOREACH_LINK (it, &c->revoked) {
        if (held_job_of(it)->id != id) {
            return true;
        }
    }
    return false;
}

bool job_clock_has_defaulted(const struct consumer *c, uint64_t id)
{
    LIST_FOREACH_LINK (it, &c->revoked) {
        if (held_job_of(it)->id == id && held_job_of(it)->defaulted) {
            return true;
        }
    }
    return false;
}

enum job_time_out job_clock_classify(const struct held_job *job)
{
    struct consumer *c = job->list->consumer;
    if (job->defaulted) {
        return JOB_EXCUSED;
    }
    if (c->acked_order > job->order) {
        return JOB_CHARGED;
    }
    const struct held_job *oldest = c->unordered ? job : oldest_of(c);
    bool oldest_is_revoked = &oldest->link != c->sent.next && oldest != job;
    if (oldest_is_revoked && oldest->revoked_order < job->order) {
        c->blocked |= !oldest->defaulted && has_revoked_other_than(c, job->id);
        return oldest->id == job->id ? JOB_CHARGED : JOB_EXCUSED;
    }
    return waited_behind_another(job) ? JOB_EXCUSED : JOB_CHARGED;
}

/* ---- $job/extend */

bool job_clock_parse_id(struct bytes text, uint64_t *id)
{
    *id = 0;
    for (size_t i = 0; i < text.len; i++) {
        unsigned digit = text.p[i] - (unsigned)'0';
        if (digit > 9 || __builtin_mul_overflow(*id, 10U, id) ||
            __builtin_add_overflow(*id, digit, id)) {
            return false;
        }
    }
    return true;
}

static struct held_job *find_sent(const struct consumer *c, uint64_t id)
{
    LIST_FOREACH_LINK (it, &c->sent) {
        if (id != 0 && held_job_of(it)->id == id) {
            return held_job_of(it);
        }
    }
    return NULL;
}

uint8_t job_clock_extend(struct session *s, struct bytes payload)
{
    uint64_t id = 0;
    if (!job_clock_parse_id(payload, &id)) {
        host_state(s->host)->refusal =
            "the payload for " JOB_EXTEND_TOPIC " must be a job-id in decimal, "
            "or empty for all jobs";
        return REASON_PAYLOAD_FORMAT_INVALID;
    }
    struct consumer *c = consumer_of(s);
    if (c == NULL || list_empty(&c->sent)) {
        return REASON_NO_MATCHING_SUBSCRIBERS;
    }
    if (payload.len == 0) {
        restart_from(c, c->sent.next, now_of(c));
    } else {
        struct held_job *job = find_sent(c, id);
        if (job == NULL) {
            return REASON_NO_MATCHING_SUBSCRIBERS;
        }
        job->since_ms = now_of(c);
    }
    c->progress_ms = now_of(c);
    return REASON_SUCCESS;
}
