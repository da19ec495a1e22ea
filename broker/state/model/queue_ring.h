/* Finds the entries of a session's queue by their numbers.
 *
 * From level 4 on, an entry that stays unacknowledged while its packet id comes
 * round again leaves the ring as a straggler. It keeps its number, and new
 * entries skip the numbers with that packet id. So one long job does not stop
 * its session. Private to broker/state. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_QUEUE_RING_H
#define BROKER_STATE_MODEL_QUEUE_RING_H

#include "broker/state/model/queue.h"

/* Of one queue. Beyond that, the queue waits for an acknowledgement. */
#define QUEUE_STRAGGLERS_MAX 16384U

/* NULL if there is none with this number. */
struct entry *ring_straggler(const struct queue *q, uint64_t seq);
/* The number of the first straggler from `seq` on, or else q->first. */
uint64_t ring_next_straggler(const struct queue *q, uint64_t seq);
/* The number of the newest straggler, or 0. */
uint64_t ring_last_straggler(const struct queue *q);

static inline struct entry **slot_of(const struct queue *q, uint64_t seq)
{
    return &q->ring[seq & (q->cap - 1)];
}

/* NULL if there is no such entry. */
static inline struct entry *entry_at(const struct queue *q, uint64_t seq)
{
    if (seq < q->first) {
        return ring_straggler(q, seq);
    }
    return seq < q->next ? *slot_of(q, seq) : NULL;
}

/* The lowest number from `seq` on that may have an entry. */
static inline uint64_t ring_seek(const struct queue *q, uint64_t seq)
{
    return seq >= q->first ? seq : ring_next_straggler(q, seq);
}

/* Raises q->next to a number whose packet id no straggler has. The session's
 * row is touched. */
void ring_pass_stragglers(struct queue *q, struct rows *rs);
/* In a long backlog, entries get their numbers before an older one turns out to
 * straggle. This makes stragglers of the older half of the span, and renumbers
 * the waiting entries, in order. It is linear in those, and is needed at most
 * once in half a span. The caller touches the session's row. */
void ring_renumber_waiting(struct queue *q, struct rows *rs);
/* Makes room for the numbers [first, next]. */
void ring_grow(struct queue *q);
/* The same for an entry that is being loaded. Rows come in the order of their
 * numbers. Returns 0 or ERR_CORRUPT. */
int ring_prepare_load(struct queue *q, uint64_t seq, bool is_straggler);
void ring_insert(struct queue *q, struct entry *e);
void ring_remove(struct queue *q, const struct entry *e);
/* Frees the entries too. */
void ring_close(struct queue *q);

#endif
