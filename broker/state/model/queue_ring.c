#include "broker/state/model/queue_ring.h"

#include "base/error.h"
#include "base/mem.h"

#include <assert.h>

#define RING_MIN    8U
#define RING_KEEP   32U /* a bigger ring is freed when the queue is empty */
#define RING_SPARSE 16U /* it shrinks at so many slots for each number */

struct stragglers {
    struct ordered by_number;
    struct u64map by_packet_id;
};

/* ---- stragglers */

static bool is_before(const void *element, const void *seq)
{
    const struct entry *e = element;
    return e->seq < *(const uint64_t *)seq;
}

static struct entry *holder_of_id(const struct queue *q, uint64_t seq)
{
    return q->stragglers != NULL ? u64map_get(&q->stragglers->by_packet_id,
                                              command_delivery_id(seq))
                                 : NULL;
}

struct entry *ring_straggler(const struct queue *q, uint64_t seq)
{
    struct entry *e = holder_of_id(q, seq);
    return e != NULL && e->seq == seq ? e : NULL;
}

uint64_t ring_last_straggler(const struct queue *q)
{
    const struct entry *e =
        q->stragglers != NULL ? ordered_last(&q->stragglers->by_number) : NULL;
    return e != NULL ? e->seq : 0;
}

uint64_t ring_next_straggler(const struct queue *q, uint64_t seq)
{
    if (q->stragglers == NULL) {
        return q->first;
    }
    const struct ordered *set = &q->stragglers->by_number;
    const struct entry *e = ordered_at(set, ordered_seek(set, is_before, &seq));
    return e != NULL ? e->seq : q->first;
}

static bool takes_straggler(const struct queue *q)
{
    return q->stragglers == NULL ||
           q->stragglers->by_number.count < QUEUE_STRAGGLERS_MAX;
}

static void add_straggler(struct queue *q, struct entry *e)
{
    if (q->stragglers == NULL) {
        q->stragglers = mem_zalloc(1, sizeof *q->stragglers);
    }
    struct stragglers *s = q->stragglers;
    ordered_insert(&s->by_number, ordered_end(&s->by_number), e);
    (void)u64map_put(&s->by_packet_id, command_delivery_id(e->seq), e);
}

static void remove_straggler(struct queue *q, uint64_t seq)
{
    struct stragglers *s = q->stragglers;
    ordered_remove(&s->by_number, ordered_seek(&s->by_number, is_before, &seq));
    (void)u64map_remove(&s->by_packet_id, command_delivery_id(seq));
    if (s->by_number.count == 0) {
        ordered_close(&s->by_number);
        u64map_close(&s->by_packet_id);
        mem_free(s);
        q->stragglers = NULL;
    }
}

/* The client has gone on without it, and is not just behind its backlog. */
static bool first_straggles(const struct queue *q)
{
    return q->next - q->first == QUEUE_SPAN &&
           q->handed > q->first + QUEUE_SPAN / 2 && takes_straggler(q);
}

static void make_first_straggler(struct queue *q, struct rows *rs)
{
    struct entry *e = *slot_of(q, q->first);
    ring_remove(q, e);
    rows_touch(rs, &e->row);
    e->flags |= ENTRY_STRAGGLER;
    add_straggler(q, e);
}

void ring_pass_stragglers(struct queue *q, struct rows *rs)
{
    while (first_straggles(q) || holder_of_id(q, q->next) != NULL) {
        if (first_straggles(q)) {
            make_first_straggler(q, rs);
        }
        ring_grow(q);
        q->first += q->first == q->next;
        q->next++;
    }
}

void ring_renumber_waiting(struct queue *q, struct rows *rs)
{
    assert(q->waiting > 0 && q->inflight <= QUEUE_STRAGGLERS_MAX);
    while (q->handed > q->first + QUEUE_SPAN / 2) {
        make_first_straggler(q, rs);
    }
    struct entry **waiting = mem_zalloc(q->waiting, sizeof(struct entry *));
    for (size_t left = q->waiting; left > 0;) {
        struct entry **slot = slot_of(q, --q->next);
        if (*slot != NULL) {
            waiting[--left] = *slot;
            *slot = NULL;
        }
    }
    assert(q->next > q->handed && q->next >= q->first);
    for (size_t i = 0; i < q->waiting; i++) {
        ring_pass_stragglers(q, rs);
        ring_grow(q);
        rows_touch(rs, &waiting[i]->row);
        waiting[i]->seq = q->next++;
        ring_insert(q, waiting[i]);
    }
    mem_free(waiting);
}

/* ---- the ring */

static void ring_resize(struct queue *q, uint64_t need)
{
    size_t cap = RING_MIN;
    while (cap < need) {
        cap *= 2;
    }
    struct entry **ring = mem_zalloc(cap, sizeof(struct entry *));
    for (uint64_t seq = q->first; seq < q->next && q->cap > 0; seq++) {
        ring[seq & (cap - 1)] = *slot_of(q, seq);
    }
    mem_free(q->ring);
    q->ring = ring;
    q->cap = cap;
}

void ring_grow(struct queue *q)
{
    uint64_t need = q->next - q->first + 1;
    if (need > q->cap) {
        ring_resize(q, need);
    }
}

/* No memory bound counts the ring, so its size must follow the queue's. */
static void ring_shrink(struct queue *q)
{
    uint64_t span = q->next - q->first;
    if (q->cap <= RING_KEEP || span > q->cap / RING_SPARSE) {
        return;
    }
    if (span > 0) {
        ring_resize(q, 2 * span);
        return;
    }
    mem_free(q->ring);
    q->ring = NULL;
    q->cap = 0;
}

int ring_prepare_load(struct queue *q, uint64_t seq, bool is_straggler)
{
    if (seq <= ring_last_straggler(q) || seq >= q->next ||
        holder_of_id(q, seq) != NULL) {
        return ERR_CORRUPT;
    }
    if (is_straggler) {
        return q->cap == 0 && seq <= q->handed && takes_straggler(q)
                   ? 0
                   : ERR_CORRUPT;
    }
    if (q->next - seq > UINT32_MAX || (q->cap > 0 && seq < q->first)) {
        return ERR_CORRUPT;
    }
    if (q->cap == 0) {
        q->first = seq;
    }
    ring_grow(q);
    return *slot_of(q, seq) == NULL ? 0 : ERR_CORRUPT;
}

void ring_insert(struct queue *q, struct entry *e)
{
    if ((e->flags & ENTRY_STRAGGLER) != 0) {
        add_straggler(q, e);
    } else {
        *slot_of(q, e->seq) = e;
    }
}

void ring_remove(struct queue *q, const struct entry *e)
{
    assert(entry_at(q, e->seq) == e);
    if (e->seq < q->first) {
        remove_straggler(q, e->seq);
        return;
    }
    *slot_of(q, e->seq) = NULL;
    while (q->first < q->next && *slot_of(q, q->first) == NULL) {
        q->first++;
    }
    ring_shrink(q);
}

void ring_close(struct queue *q)
{
    while (q->stragglers != NULL) {
        struct entry *e = ordered_last(&q->stragglers->by_number);
        remove_straggler(q, e->seq);
        mem_free(e);
    }
    for (uint64_t seq = q->first; seq < q->next && q->cap > 0; seq++) {
        mem_free(*slot_of(q, seq));
    }
    mem_free(q->ring);
}
