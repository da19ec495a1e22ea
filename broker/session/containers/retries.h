/* The frames for group members on other nodes that wait for room on a link,
 * oldest first. A message of another publisher and topic may pass them.
 *
 * A publisher is paused while it has a frame here, which bounds the list.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CONTAINERS_RETRIES_H
#define BROKER_SESSION_CONTAINERS_RETRIES_H

#include "broker/mqtt/precedence.h"

/* The arguments of mesh_send(). */
struct mesh_retry {
    struct mesh_retry *next;
    struct message *message; /* a reference */
    uint64_t node, group, member, after, ticket;
};

/* Zero-initialized, it is empty. */
struct retries {
    struct mesh_retry *first, *last;
    struct precedence precedence;
};

/* Copies `frame`, and references its message. */
void retries_add(struct retries *r, const struct mesh_retry *frame);

/* `origin` is a session's id. */
static inline bool retries_have_publisher(const struct retries *r,
                                          uint64_t origin)
{
    return r->first != NULL && precedence_has_publisher(&r->precedence, origin);
}

/* Whether `m` must follow a waiting frame. */
bool retries_precede(const struct retries *r, const struct message *m);
/* Removes the first frame, which must exist. The caller takes its reference. */
struct mesh_retry retries_take_first(struct retries *r);
void retries_close(struct retries *r);

#endif
