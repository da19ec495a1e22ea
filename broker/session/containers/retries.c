#include "broker/session/containers/retries.h"

#include "base/hash.h"
#include "base/mem.h"

#include <assert.h>

/* Keys that collide only keep more frames in order. */
static uint64_t topic_key(const struct message *m)
{
    struct bytes topic = message_topic(m);
    return hash_bytes(topic.p, topic.len);
}

void retries_add(struct retries *r, const struct mesh_retry *frame)
{
    assert(frame->next == NULL);
    struct mesh_retry *copy = mem_dup(frame, sizeof(*frame));
    (void)message_ref(copy->message);
    *(r->first == NULL ? &r->first : &r->last->next) = copy;
    r->last = copy;
    (void)u64map_put(&r->newest, copy->message->origin, copy);
    (void)u64map_put(&r->newest, topic_key(copy->message), copy);
}

bool retries_precede(const struct retries *r, const struct message *m)
{
    return r->first != NULL && (retries_have_publisher(r, m->origin) ||
                                u64map_get(&r->newest, topic_key(m)) != NULL);
}

struct mesh_retry retries_take_first(struct retries *r)
{
    struct mesh_retry *first = r->first;
    assert(first != NULL);
    struct mesh_retry frame = *first;
    const uint64_t keys[] = {frame.message->origin, topic_key(frame.message)};
    for (size_t i = 0; i < 2; i++) {
        if (u64map_get(&r->newest, keys[i]) == first) {
            (void)u64map_remove(&r->newest, keys[i]);
        }
    }
    r->first = frame.next;
    if (r->first == NULL) {
        u64map_close(&r->newest);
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
