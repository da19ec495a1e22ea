/* RPCs to the API of other nodes. Owner: the admin thread. */
#ifndef ADMIN_HTTP_CORE_PEERS_H
#define ADMIN_HTTP_CORE_PEERS_H

#include "admin/http/core/context.h"

struct peer_answer {
    uint64_t node;
    bool ok;
    int status;
    json_t *body;
};
struct peers {
    struct peer_answer v[CLUSTER_NODES_MAX];
    size_t count, waiting;
    void (*then)(struct request *q, struct peers *p);
};
/* Asks all of `nodes` (bits) the same and calls `then` with what they said, by
 * id. The request has no other state. */
void peers_ask(struct request *q, uint64_t nodes, const char *path,
               void (*then)(struct request *q, struct peers *p));
/* The same with another method than GET. */
void peers_tell(struct request *q, uint64_t nodes, enum http_method method,
                const char *path,
                void (*then)(struct request *q, struct peers *p));
/* Live nodes other than this one, bits. */
uint64_t peers_live(const struct http *h);
/* Another node answers this request instead. */
void peers_forward(struct request *q, uint64_t node);
void peers_forward_within(struct request *q, uint64_t node,
                          unsigned timeout_ms);

#endif
