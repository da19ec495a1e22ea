#include "broker/session/containers/retries.h"

#include "base/mem.h"

#include <assert.h>

void retries_add(struct retries *r, const struct mesh_retry *frame)
{
    assert(frame->next == NULL);
    struct mesh_retry *copy = mem_dup(frame, sizeof(*frame));
    (void)message_ref(copy->message);
    *(r->first == NULL ? &r->first : &r->last->next) = copy;
    r->last = copy;
    precedence_add(&r->precedence, copy->message, copy);
}

bool retries_precede(const struct retries *r, const struct message *m)
{
    return r->first != NULL && precedence_blocks(&r->precedence, m);
}

struct mesh_retry retries_take_first(struct retries *r)
{
    struct mesh_retry *first = r->first;
    assert(first != NULL);
    struct mesh_retry frame = *first;
    precedence_remove(&r->precedence, frame.message, first);
    r->first = frame.next;
    if (r->first == NULL) {
        precedence_close(&r->precedence);
    }
    mem_free(first);
    return frame;
}

void retries_close(struct retries *r)
{
    while (r->first != NULL) {
        message_unref(retries_take_first(r).message);
    }
}
