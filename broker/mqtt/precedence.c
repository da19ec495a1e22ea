#include "broker/mqtt/precedence.h"

#include "base/hash.h"

#include <assert.h>

/* Keys that collide only keep more frames in order. */
static uint64_t topic_key(const struct message *m)
{
    struct bytes topic = message_topic(m);
    return hash_bytes(topic.p, topic.len);
}

void precedence_add(struct precedence *p, const struct message *m, void *frame)
{
    (void)u64map_put(&p->newest, m->origin, frame);
    (void)u64map_put(&p->newest, topic_key(m), frame);
}

bool precedence_blocks(const struct precedence *p, const struct message *m)
{
    return precedence_has_publisher(p, m->origin) ||
           u64map_get(&p->newest, topic_key(m)) != NULL;
}

static void forget_key(struct precedence *p, uint64_t key, const void *frame)
{
    if (u64map_get(&p->newest, key) == frame) {
        (void)u64map_remove(&p->newest, key);
        u64map_shrink(&p->newest);
    }
}

void precedence_remove(struct precedence *p, const struct message *m,
                       const void *frame)
{
    forget_key(p, m->origin, frame);
    forget_key(p, topic_key(m), frame);
}

void precedence_close(struct precedence *p)
{
    assert(p->newest.count == 0);
    u64map_close(&p->newest);
}
