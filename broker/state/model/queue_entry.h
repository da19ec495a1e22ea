/* One entry of a session's queue: its layout, and how it counts in the queue.
 * Private to queue.c and queue_rows.c. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_QUEUE_ENTRY_H
#define BROKER_STATE_MODEL_QUEUE_ENTRY_H

#include "base/mem.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/queue_ring.h"

#include <string.h>

/* ---- entries of groups */

#define GROUP_WORDS 2U

static inline void entry_set_group(struct entry *e, uint64_t group_entry)
{
    memcpy(e->tail + e->id_count, &group_entry, sizeof group_entry);
    e->flags |= ENTRY_GROUP;
}

static inline uint64_t entry_group(const struct entry *e)
{
    uint64_t id = 0;
    memcpy(&id, e->tail + e->id_count, sizeof id);
    return id;
}

/* With ENTRY_JOB, after the group's words. */
struct entry_job {
    uint64_t member, number;
};
#define JOB_WORDS (sizeof(struct entry_job) / sizeof(uint32_t))

static inline struct entry_job entry_job(const struct entry *e)
{
    struct entry_job job = {0};
    if ((e->flags & ENTRY_JOB) != 0) {
        memcpy(&job, e->tail + e->id_count + GROUP_WORDS, sizeof job);
    }
    return job;
}

/* ---- the counts of a queue */

/* Its group has assigned it to this session, and has not taken it back. */
static inline bool is_groups(const struct entry *e)
{
    return (e->flags & (ENTRY_GROUP | ENTRY_TAKEN)) == ENTRY_GROUP;
}

static inline bool is_handed(const struct queue *q, const struct entry *e)
{
    return e->seq <= q->handed;
}

static inline void waiting_sub(struct queue *q, const struct entry *e)
{
    q->waiting--;
    q->waiting_bytes -= message_size(e->body->message);
}

/* Reservations must not hold up ordinary messages: a job may await one. */
static inline bool is_outside_window(const struct entry *e)
{
    return (e->flags & (ENTRY_TAKEN | ENTRY_JOB)) != 0;
}

static inline size_t window_bytes_of(const struct entry *e)
{
    return is_outside_window(e) ? 0 : message_size(e->body->message);
}

static inline void inflight_add(struct queue *q, const struct entry *e)
{
    q->inflight++;
    q->outside += is_outside_window(e);
    q->inflight_bytes += window_bytes_of(e);
}

static inline void inflight_sub(struct queue *q, const struct entry *e)
{
    q->inflight--;
    q->outside -= is_outside_window(e);
    q->inflight_bytes -= window_bytes_of(e);
}

/* ---- creation */

static inline struct entry *entry_new(struct machine *m, struct session *s,
                                      const struct queue_new *n)
{
    size_t ids = n->subscription_id_count;
    ids = ids > UINT16_MAX ? UINT16_MAX : ids;
    size_t words = ids + (n->job_member != 0    ? GROUP_WORDS + JOB_WORDS
                          : n->group_entry != 0 ? GROUP_WORDS
                                                : 0);
    struct entry *e = mem_alloc(sizeof *e + words * sizeof e->tail[0]);
    e->session = s;
    e->body = body_ref_queued(m->bodies, n->body);
    e->qos = n->qos;
    e->flags = (uint8_t)((n->retain ? ENTRY_RETAIN : 0) |
                         (n->again ? ENTRY_AGAIN : 0));
    e->id_count = (uint16_t)ids;
    if (ids > 0) {
        memcpy(e->tail, n->subscription_ids, ids * sizeof e->tail[0]);
    }
    if (n->group_entry != 0) {
        entry_set_group(e, n->group_entry);
    }
    if (n->job_member != 0) {
        const struct entry_job job = {n->job_member, n->job_number};
        memcpy(e->tail + ids + GROUP_WORDS, &job, sizeof job);
        e->flags |= ENTRY_JOB;
    }
    return e;
}

/* Adds it to the ring, the counts and the index of group entries. */
static inline void entry_enter(struct machine *m, struct entry *e)
{
    struct queue *q = &e->session->durable->queue;
    ring_insert(q, e);
    if (is_handed(q, e)) {
        inflight_add(q, e);
    } else {
        q->waiting++;
        q->waiting_bytes += message_size(e->body->message);
    }
    if (is_groups(e)) {
        (void)id_index_remove(&m->group_entries, entry_group(e));
        id_index_add(&m->group_entries, entry_group(e), e);
    }
    q->taken += (e->flags & ENTRY_TAKEN) != 0;
    m->entries++;
}

#endif
