/* Applies the listener's mount point and the topic limits.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CORE_MOUNT_H
#define BROKER_SESSION_CORE_MOUNT_H

#include "broker/mqtt/topic.h"
#include "broker/session/core/session_state.h"

/* Takes over the listener's mount point as it is at CONNECT. */
void mount_learn(struct session *s);
static inline struct bytes mount_of(const struct session *s)
{
    return s->extra == NULL ? (struct bytes){0}
                            : bytes_of(s->extra->mount, s->extra->mount_len);
}
/* The client's topic as others see it; view into the host's buffer, valid until
 * the next call. False: such a topic cannot be published there. */
bool mount_topic(struct session *s, struct topic_publish *t);
/* Adds the full filter as others see it to `out`; false when it would be none.
 * `f` is what the client's filter was parsed into, and then the other one. */
bool mount_filter(const struct session *s, struct topic_filter *f,
                  struct buf *out);
/* A topic's part that the client sees; false: none. */
bool mount_strip(const struct session *s, struct bytes *topic);
/* False if the topic is deeper or longer than the limits allow. */
bool topic_within_limits(const struct session *s, struct bytes topic);
/* The opposite. It counts the refusal, so call it once for each topic. */
bool topic_over_limits(const struct session *s, struct bytes topic);

#endif
