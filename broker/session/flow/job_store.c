#include "broker/session/flow/job_store.h"

#include "broker/session/core/host_state.h"
#include "broker/session/flow/batch.h"
#include "broker/session/flow/job_list.h"
#include "broker/session/flow/returns.h"
#include "broker/session/flow/shared.h"
#include "broker/session/flow/window.h"

#include <assert.h>

/* NULL while the group is in memory. */
static const struct router_group *durable_group(const struct job_list *l)
{
    assert(l->member == 0);
    const struct router_group *g =
        router_group(l->consumer->session->host->router, l->group);
    return g != NULL && g->durable ? g : NULL;
}

/* The order tells the job from a later one with the same packet id. */
static uint32_t slot_of(const struct held_job *job)
{
    return (uint32_t)job->order << 16U | job->packet_id;
}

bool job_store_sent(struct held_job *job)
{
    const struct session *s = job->list->consumer->session;
    const struct router_group *g = durable_group(job->list);
    if (!job->stored && g != NULL) {
        const struct command c = {
            .type = COMMAND_PASS,
            .pass = {.group = buf_bytes(&g->full),
                     .message = message_parts_of(job->message),
                     .sent_to = {s->id, s->conn, job->qos}}};
        batch_add(s->host, s->conn, &c, BATCH_SENT, slot_of(job));
        job->stored = true;
    }
    return job->stored;
}

void job_store_list(struct job_list *l)
{
    struct session_host *h = l->consumer->session->host;
    if (durable_group(l) == NULL || !host_has_lease(h)) {
        return;
    }
    LIST_FOREACH_LINK (it, &l->consumer->sent) {
        if (held_job_of(it)->list == l && !batch_full(h)) {
            (void)job_store_sent(held_job_of(it));
        }
    }
    LIST_FOREACH_SAFE (it, &l->reserved) {
        struct held_job *job = held_job_of(it);
        if (!shared_store(h, job->message, l->group)) {
            return;
        }
        job_list_unreserve(job);
        held_job_free(job);
    }
}

void job_store_rejected(struct held_job *job)
{
    struct consumer *c = job->list->consumer;
    assert(job->id == 0);
    if (job_store_sent(job)) {
        (void)u64map_put(&c->rejected, slot_of(job), c);
    }
}

void job_store_committed(struct session *s, uint32_t slot, uint64_t id)
{
    const struct inflight_entry *e = window_find(s, (uint16_t)slot);
    bool rejected = u64map_remove(&consumer_of(s)->rejected, slot) != NULL;
    if (e != NULL && e->kind == INFLIGHT_JOB && e->job->stored &&
        slot_of(e->job) == slot) {
        e->job->id = id;
    } else if (id != 0) {
        /* Without an id, only an acknowledgement takes a job out of the window.
         * The id alone identifies the job. */
        returns_group(s->host, 0, id, s->id,
                      rejected ? COMMAND_ACK_GROUP_REJECTED
                               : COMMAND_ACK_GROUP);
    }
}
