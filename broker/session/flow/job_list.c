#include "broker/session/flow/job_list.h"

#include "base/mem.h"
#include "base/report/mistake.h"
#include "broker/session/core/host_state.h"
#include "broker/session/flow/window.h"
#include "broker/session/pacing/job_client.h"
#include "broker/session/session.h"

#include <assert.h>

struct consumer *consumer_get(struct session *s)
{
    struct receiver *r = window_state(s);
    if (r->consumer != NULL) {
        return r->consumer;
    }
    struct consumer *c = mem_zalloc(1, sizeof(*c));
    c->session = s;
    c->due_ms = UINT64_MAX;
    job_window_init(&c->window, s->window_adapts ? 0 : r->total_max,
                    r->total_max);
    if (!c->window.fixed) {
        c->window.client =
            job_client_classify(session_client_id(s), s->host->now_ms);
    }
    for (unsigned i = 0; i <= SHARE_PRIORITY_MAX; i++) {
        list_init(&c->ready[i]);
    }
    list_init(&c->active);
    list_init(&c->sent);
    list_init(&c->revoked);
    list_init(&c->tick_link);
    list_init(&c->refuser_link);
    /* Libraries acknowledge the jobs of a lost connection on the next one. If
     * packet ids restarted at 1, that would complete other jobs. */
    s->next_id = (uint16_t)(1 + rand_below(&s->host->rand, UINT16_MAX));
    r->consumer = c;
    return c;
}

static struct job_list *list_create(struct consumer *c)
{
    struct job_list *l = mem_zalloc(1, sizeof(*l));
    l->consumer = c;
    list_init(&l->reserved);
    list_init(&l->ready_link);
    list_init(&l->active_link);
    return l;
}

static void count_window(struct consumer *c, const struct job_list *l)
{
    c->adaptive |= l->prefetch == 0;
    if (l->prefetch > c->prefetch_max) {
        c->prefetch_max = l->prefetch;
    }
}

static void set_policy(struct job_list *l, uint16_t prefetch, uint8_t priority)
{
    assert(priority <= SHARE_PRIORITY_MAX);
    if (l->prefetch == prefetch && l->priority == priority) {
        return;
    }
    l->prefetch = prefetch;
    l->priority = priority;
    l->reported = (struct job_pace){0}; /* the next report is not skipped */
    list_remove(&l->ready_link);
    job_list_wake(l);
    if (!list_empty(&l->active_link)) {
        consumer_review(l->consumer);
    }
}

struct job_list *job_list_durable(struct session *s,
                                  const struct share_job *job)
{
    assert(job->member != 0);
    struct consumer *c = consumer_get(s);
    struct job_list *l = c->last != NULL && c->last->member == job->member
                             ? c->last
                             : u64map_get(&c->members, job->member);
    if (l == NULL) {
        l = list_create(c);
        l->member = job->member;
        l->reported = (struct job_pace){.window = SHARE_JOB_WINDOW,
                                        .limit = SHARE_JOB_WINDOW,
                                        .allowance = SHARE_JOB_ALLOWANCE};
        (void)u64map_put(&c->members, l->member, l);
    }
    c->last = l;
    if (job->epoch > l->epoch) {
        l->epoch = job->epoch;
    }
    /* A bridge leaves messages unacknowledged while their target is full. */
    bool by_default = job->default_ack_timeout && !s->bridge && !s->own_bridge;
    if (job->ack_timeout_s != l->ack_timeout_s ||
        by_default != l->default_ack_timeout) {
        l->ack_timeout_s = job->ack_timeout_s;
        l->default_ack_timeout = by_default;
        c->due_ms = 0;
    }
    l->ordered = job->ordered;
    l->gated = job->gated;
    l->single_attempt = job->single_attempt;
    l->redeliver_qos2 = job->redeliver_qos2;
    set_policy(l, job->prefetch, job->priority);
    return l;
}

struct job_list *job_list_find_transient(struct session *s, uint64_t group)
{
    struct consumer *c = consumer_get(s);
    struct job_list *l = u64map_get(&c->groups, group);
    bool is_new = l == NULL;
    if (is_new) {
        l = list_create(c);
        l->group = group;
        (void)u64map_put(&c->groups, group, l);
    }
    c->last = l;
    uint64_t generation = router_generation(s->host->router);
    if (is_new || l->route_generation != generation) {
        const struct router_group *g = router_group(s->host->router, group);
        l->route_generation = generation;
        if (g != NULL) {
            set_policy(l, g->prefetch, g->priority);
        }
    }
    return l;
}

void job_list_activate(struct job_list *l)
{
    struct consumer *c = l->consumer;
    struct session_host *h = c->session->host;
    list_push_back(&c->active, &l->active_link);
    count_window(c, l);
    if (list_empty(&c->tick_link)) {
        list_push_back(&host_state(h)->consumers, &c->tick_link);
    }
    if (h->jobs_due_ms == 0) {
        h->jobs_due_ms = h->now_ms + JOB_TICK_MS;
    }
}

/* ---- reservations */

void job_list_reserve(struct held_job *job)
{
    struct job_list *l = job->list;
    struct consumer *c = l->consumer;
    assert(!list_empty(&l->active_link));
    job->since_ms = c->session->host->now_ms;
    list_push_back(&l->reserved, &job->link);
    l->reserved_count++;
    c->reserved_count++;
    if (l->member == 0) {
        c->transient_count++;
        window_charge(c->session, job->message, sizeof(*job));
    }
    job_list_wake(l);
}

void job_list_unreserve(struct held_job *job)
{
    struct job_list *l = job->list;
    struct consumer *c = l->consumer;
    assert(l->reserved_count > 0 && job->order == 0);
    list_remove(&job->link);
    l->reserved_count--;
    c->reserved_count--;
    if (l->member == 0) {
        c->transient_count--;
        window_discharge(c->session, job->message, sizeof(*job));
    }
    if (l->reserved_count == 0 && !l->stalled) {
        list_remove(&l->ready_link);
    }
}

/* ---- the end */

void job_list_retire(struct job_list *l)
{
    struct consumer *c = l->consumer;
    assert(l->reserved_count == 0 && l->sent_count == 0 && !l->stalled);
    list_remove(&l->active_link);
    list_remove(&l->ready_link);
    l->kept_until_ms = 0;
    if ((l->member != 0 && !l->left) || l->revoked_count > 0) {
        return;
    }
    if (l->member == 0) {
        (void)u64map_remove(&c->groups, l->group);
    }
    if (c->last == l) {
        c->last = NULL;
    }
    mem_free(l);
}

void consumer_review(struct consumer *c)
{
    c->adaptive = false;
    c->prefetch_max = 0;
    LIST_FOREACH_LINK (it, &c->active) {
        count_window(c, container_of(it, struct job_list, active_link));
    }
    if (list_empty(&c->active) && !consumer_awaits_retry(c)) {
        list_remove(&c->tick_link);
    }
}

/* Does it hang in a job, waiting for a PUBACK behind jobs that it does not
 * read? Until its first job publishes, it looks like a consumer that waits for
 * a batch, so the silence rule may have sent too many. */
static bool may_await_puback(const struct consumer *c)
{
    const struct session *s = c->session;
    bool has_published_once =
        s->publisher != NULL && s->publisher->messages == c->published + 1;
    return has_published_once && !c->window.reads_ahead && !c->unordered &&
           s->host->now_ms >= c->progress_ms + JOB_DEADLOCK_MS;
}

void consumer_note_hang(const struct consumer *c)
{
    const struct session *s = c->session;
    if (consumer_in_flight(c) <= JOB_WINDOW_SERIAL || !may_await_puback(c)) {
        return;
    }
    /* A blocked Paho closes its socket when it misses a PINGRESP. Any other end
     * may be the restart of a healthy pool, which must keep its window. */
    uint32_t silence_ms = (uint32_t)s->host->now_ms - c->window.silent_ms;
    bool has_missed_ping = !s->parted && silence_ms >= s->keep_alive * 1000U;
    /* Paho for Go blocks with fewer jobs, which only that end shows. */
    bool blocks_java = consumer_in_flight(c) > JOB_WINDOW_UNREAD;
    if (blocks_java || (has_missed_ping && s->keep_alive > 0)) {
        mistake_note(MISTAKE_BLOCKED_HANDLER, session_client_id(s));
    }
    if (blocks_java && has_missed_ping) {
        job_client_note_hang(session_client_id(s), s->host->now_ms);
    }
}

static void free_lists(struct u64map *lists)
{
    size_t cursor = 0;
    uint64_t key = 0;
    struct job_list *l = NULL;
    while ((l = u64map_next(lists, &cursor, &key)) != NULL) {
        mem_free(l);
    }
    u64map_close(lists);
}

void consumer_destroy(struct consumer *c)
{
    assert(c->reserved_count == 0 && consumer_in_flight(c) == 0);
    assert(list_empty(&c->revoked));
    LIST_FOREACH_SAFE (it, &c->active) {
        struct job_list *l = container_of(it, struct job_list, active_link);
        if (l->left) {
            mem_free(l);
        }
    }
    free_lists(&c->members);
    free_lists(&c->groups);
    u64map_close(&c->rejected);
    list_remove(&c->tick_link);
    list_remove(&c->refuser_link);
    c->session->receiver->consumer = NULL;
    mem_free(c);
}
