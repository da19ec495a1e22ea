/* Tells whether a message may overtake a queue of waiting frames. It may not if
 * one of them has its publisher or its topic.
 *
 * A frame is any pointer that is unique while it waits. Frames leave in the
 * order in which they were added. Pure. Owner: that of the queue. */
#ifndef BROKER_MQTT_PRECEDENCE_H
#define BROKER_MQTT_PRECEDENCE_H

#include "base/hashmap.h"
#include "broker/mqtt/message.h"

/* Zero-initialized, it is empty. */
struct precedence {
    struct u64map newest; /* publisher or topic -> its last waiting frame */
};

/* `frame` carries `m`. */
void precedence_add(struct precedence *p, const struct message *m, void *frame);

/* `origin` is a session's id. */
static inline bool precedence_has_publisher(const struct precedence *p,
                                            uint64_t origin)
{
    return u64map_get(&p->newest, origin) != NULL;
}

/* Whether `m` must follow a waiting frame. */
bool precedence_blocks(const struct precedence *p, const struct message *m);
void precedence_remove(struct precedence *p, const struct message *m,
                       const void *frame);
/* No frame waits. Frees the memory; `p` stays usable. */
void precedence_close(struct precedence *p);

#endif
