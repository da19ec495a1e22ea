/* Applies the listener's mount point and the topic limits.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CORE_MOUNT_H
#define BROKER_SESSION_CORE_MOUNT_H

#include "broker/mqtt/topic.h"
#include "broker/session/core/session_state.h"

/* Copies the listener's mount point at CONNECT. A reload does not change it. */
void mount_learn(struct session *s);
static inline struct bytes mount_of(const struct session *s)
{
    return s->extra == NULL ? (struct bytes){0}
                            : bytes_of(s->extra->mount, s->extra->mount_len);
}
/* Prefixes t->topic with the mount point. The result is valid until the
 * worker's next call. Returns false if it is reserved or too long. */
bool mount_topic(struct session *s, struct topic_publish *t);
/* Appends the filter with the mount point to `out`, and parses that into `f`.
 * Returns false if the result is not a valid filter. */
bool mount_filter(const struct session *s, struct topic_filter *f,
                  struct buf *out);
/* Removes the mount point. Returns false if the topic is not below it. */
bool mount_strip(const struct session *s, struct bytes *topic);
/* False if the topic is deeper or longer than the limits allow. */
bool topic_within_limits(const struct session *s, struct bytes topic);
/* The opposite. It counts the refusal, so call it once for each topic. */
bool topic_over_limits(const struct session *s, struct bytes topic);

#endif
