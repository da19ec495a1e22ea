/* Shares TLS ticket keys with the other nodes. The keys bypass the log, which
 * would carry them into snapshots and backups, and could not erase them on
 * time. Within a second of a change to its keys, a node sends them all to each
 * live node, which answers with its own. A failed exchange is repeated.
 * Owner: the cluster thread. */
#ifndef BROKER_REPLICA_TICKET_SYNC_H
#define BROKER_REPLICA_TICKET_SYNC_H

#include "base/bytes.h"

/* Marks the cookies of its cluster_request() calls. */
#define TICKET_SYNC_COOKIE (UINT64_C(1) << 63)

struct cluster;
struct ticket_keys;
struct ticket_sync;

/* With `keys` NULL, this node neither sends nor accepts keys. */
struct ticket_sync *ticket_sync_create(struct cluster *c, uint64_t self,
                                       struct ticket_keys *keys);
/* Answers another node's request. False if the request is of another kind. */
bool ticket_sync_on_request(struct ticket_sync *s, uint64_t node,
                            uint64_t request_id, struct bytes body);
/* For a cookie with TICKET_SYNC_COOKIE. */
void ticket_sync_on_answer(struct ticket_sync *s, uint64_t cookie, bool ok,
                           struct bytes body);
/* Before cluster_close(). */
void ticket_sync_destroy(struct ticket_sync *s);

#endif
