/* The frames for group members on other nodes that wait for room on a link.
 * Each node has its own queue, oldest first, so a full link delays no other.
 * A message of another publisher and topic may pass a queue.
 *
 * A publisher is paused while it has a frame here, which bounds the queues.
 * Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CONTAINERS_RETRIES_H
#define BROKER_SESSION_CONTAINERS_RETRIES_H

#include "broker/mqtt/precedence.h"

/* Node ids are below this. */
#define RETRIES_NODES 64U

/* The arguments of mesh_send(). */
struct mesh_retry {
    struct mesh_retry *next;
    struct message *message; /* a reference */
    uint64_t node, group, member, after, ticket;
};

/* Zero-initialized, it is empty. */
struct retries {
    uint64_t nodes; /* a bit for each queue that is not empty */
    struct retry_queue {
        struct mesh_retry *first, *last;
        struct precedence precedence;
    } *queues; /* RETRIES_NODES of them; NULL before the first frame */
};

/* Copies `frame`, and references its message. */
void retries_add(struct retries *r, const struct mesh_retry *frame);

/* `origin` is a session's id. */
static inline bool retries_have_publisher(const struct retries *r,
                                          uint64_t origin)
{
    for (uint64_t left = r->nodes; left != 0; left &= left - 1) {
        if (precedence_has_publisher(
                &r->queues[__builtin_ctzll(left)].precedence, origin)) {
            return true;
        }
    }
    return false;
}

/* The oldest frame for `node`, or NULL. */
const struct mesh_retry *retries_first(const struct retries *r, uint64_t node);
/* Whether `m` must follow a waiting frame for `node`. */
bool retries_precede(const struct retries *r, uint64_t node,
                     const struct message *m);
/* Removes the oldest frame for `node`, which must exist. The caller takes its
 * reference. */
struct mesh_retry retries_take_first(struct retries *r, uint64_t node);
void retries_close(struct retries *r);

#endif
