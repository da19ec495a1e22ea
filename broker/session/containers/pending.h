/* Which topics of one publisher have messages under way, and on which path:
 * what keeps its messages on a topic in order while the path changes.
 * Private to broker/session. Owner: the session's worker.
 *
 * A table of 16 topic hashes; topics beyond count as "any topic", which holds
 * back too much but never too little. */
#ifndef BROKER_SESSION_CONTAINERS_PENDING_H
#define BROKER_SESSION_CONTAINERS_PENDING_H

#include "base/bytes.h"
#include "base/hash.h"

#include <stdbool.h>
#include <stdint.h>

#define PENDING_TOPICS 16u

enum pending_path {
    PENDING_LOG,  /* proposed, not applied */
    PENDING_MESH, /* sent to other nodes, not acknowledged */
    PENDING_PATHS,
};

/* Zero-initialised is empty and valid. */
struct pending {
    struct pending_topic {
        uint32_t hash;
        uint32_t count[PENDING_PATHS]; /* both 0: free */
    } topics[PENDING_TOPICS];
    uint32_t used;
    uint32_t beyond[PENDING_PATHS];
    uint32_t total[PENDING_PATHS];
};

/* Never 0. */
static inline uint32_t pending_hash(struct bytes topic)
{
    uint32_t hash = (uint32_t)hash_bytes(topic.p, topic.len);
    return hash != 0 ? hash : 1;
}

void pending_add(struct pending *p, uint32_t hash, enum pending_path path);
/* One that was added is done. */
void pending_done(struct pending *p, uint32_t hash, enum pending_path path);
bool pending_has(const struct pending *p, uint32_t hash,
                 enum pending_path path);
/* Whether any topic has a message in flight on that path. */
static inline bool pending_any(const struct pending *p, enum pending_path path)
{
    return p->total[path] > 0;
}

#endif
