#include "broker/session/containers/retries.h"

#include "base/mem.h"

#include <assert.h>

static uint64_t bit_of(uint64_t node)
{
    assert(node < RETRIES_NODES);
    return UINT64_C(1) << node;
}

void retries_add(struct retries *r, const struct mesh_retry *frame)
{
    assert(frame->next == NULL);
    if (r->queues == NULL) {
        r->queues = mem_zalloc(RETRIES_NODES, sizeof(*r->queues));
    }
    r->nodes |= bit_of(frame->node);
    struct retry_queue *q = &r->queues[frame->node];
    struct mesh_retry *copy = mem_dup(frame, sizeof(*frame));
    (void)message_ref(copy->message);
    *(q->first == NULL ? &q->first : &q->last->next) = copy;
    q->last = copy;
    precedence_add(&q->precedence, copy->message, copy);
}

const struct mesh_retry *retries_first(const struct retries *r, uint64_t node)
{
    return (r->nodes & bit_of(node)) != 0 ? r->queues[node].first : NULL;
}

bool retries_precede(const struct retries *r, uint64_t node,
                     const struct message *m)
{
    return retries_first(r, node) != NULL &&
           precedence_blocks(&r->queues[node].precedence, m);
}

struct mesh_retry retries_take_first(struct retries *r, uint64_t node)
{
    assert(retries_first(r, node) != NULL);
    struct retry_queue *q = &r->queues[node];
    struct mesh_retry *first = q->first;
    struct mesh_retry frame = *first;
    precedence_remove(&q->precedence, frame.message, first);
    q->first = frame.next;
    if (q->first == NULL) {
        precedence_close(&q->precedence);
        r->nodes &= ~bit_of(node);
    }
    mem_free(first);
    return frame;
}

void retries_close(struct retries *r)
{
    while (r->nodes != 0) {
        uint64_t node = (uint64_t)__builtin_ctzll(r->nodes);
        message_unref(retries_take_first(r, node).message);
    }
    mem_free(r->queues);
    r->queues = NULL;
}
