/* A worker's part in POST /request: it sends the message of a call, and passes
 * replies to the cluster thread of the caller's node (broker/replica/calls.h).
 * Owner: the worker. */
#ifndef BROKER_SESSION_CALLS_H
#define BROKER_SESSION_CALLS_H

#include "broker/mqtt/message.h"

/* In place of a group's id, it marks a mesh frame that is only for calls. */
#define CALLS_MESH_GROUP UINT64_MAX

struct exchange_awaited;
struct publication;
struct session_host;

enum call_route {
    CALL_SENT,
    CALL_UNMATCHED,
    /* Not sent, because the message must take the log: */
    CALL_FOR_QUEUE, /* at QoS 1 */
    CALL_FOR_SINK,  /* at QoS 0, for a sink or a stream */
};

/* Routes a message of QoS 0 past the log. Other nodes deliver it once they have
 * applied the log index `after`. Without `may_queue`, the result is never
 * CALL_FOR_QUEUE. */
enum call_route calls_send(struct session_host *h, struct message *m,
                           uint64_t after, bool may_queue);
/* At most so many of the filters in the worker's router are keys of calls. */
size_t calls_route_count(const struct session_host *h);

/* ---- private to broker/session */
void calls_update(struct session_host *h, const struct exchange_awaited *x);
/* Does a call wait for a message without properties on this topic? */
bool calls_await_topic(const struct session_host *h, struct bytes topic);
/* Does a call on any node wait for this message? */
bool calls_await_reply(const struct session_host *h,
                       const struct message_parts *reply);
/* Passes a transient message to the calls that wait for it. Returns true if it
 * has the Correlation Data of one. Its publisher never waits for a call. */
bool calls_offer(struct session_host *h, struct publication *p);
/* Passes a reply to this node's calls. While the cluster thread has 32 MiB of
 * them to handle, it is dropped and counted. */
void calls_pass_reply(struct session_host *h, struct message *m);

#endif
