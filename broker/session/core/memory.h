/* What a worker refuses when the node is short of memory (enum session_memory).
 * Consumers must still be able to connect, subscribe and drain their queues.
 *
 *              MEMORY_TIGHT                     MEMORY_EXHAUSTED
 *   CONNECT    accepted                         only from a reserve
 *   SUBSCRIBE  a few short filters per client   one, unless from the reserve
 *   PUBLISH    accepted                         not if it leaves much state
 *
 * Refusals have reason 0x97. Private to broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_CORE_MEMORY_H
#define BROKER_SESSION_CORE_MEMORY_H

#include "broker/session/core/session_state.h"

/* Connections of the node. There is one reserve for clients that resume a
 * session and one for the others, so that neither kind locks out the other. */
#define MEMORY_RESERVE_CONNECTIONS 128u
#define MEMORY_SUBSCRIPTIONS       16u
#define MEMORY_TOPIC_BYTES         1024u /* of a topic or a filter */
#define MEMORY_QOS2_IDS            128u  /* that wait for their PUBREL */

/* Each of these counts a refusal. A CONNECT must also be within its user's
 * share of the connections. */
bool memory_admits_connect(struct session *s, bool clean_start);
bool memory_admits_subscription(const struct session *s, struct bytes filter);
/* False: the client is to be disconnected. */
bool memory_admits_publish(struct session *s, const struct packet_publish *p);

/* Keeps a copy of a reason string that names a tenant, and returns it. */
const char *memory_keep_cause(struct session *s, const char *text);

/* Returns the session's places in the reserve and the share, and frees that
 * copy. */
void memory_close(struct session *s);

#endif
