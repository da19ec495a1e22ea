/* The replies that calls of POST /request wait for, and the nodes on which they
 * wait. The cluster thread and each worker have a table of their own.
 *
 * A key is the byte 0xFF, the Correlation Data and the response topic. Nodes
 * replicate it as an interest. It is not valid UTF-8, so no topic matches it,
 * and a waiting call never counts as a subscriber. Owner: one thread. */
#ifndef BROKER_ROUTE_AWAITED_H
#define BROKER_ROUTE_AWAITED_H

#include "base/bytes.h"

#define AWAITED_MARK             0xFFU
#define AWAITED_CORRELATION_SIZE 32U   /* hexadecimal digits */
#define AWAITED_TOPIC_MAX        1024U /* bytes */

struct awaited_key {
    size_t len;
    uint8_t text[1 + AWAITED_CORRELATION_SIZE + AWAITED_TOPIC_MAX];
};

/* Zeroed is empty. */
struct awaited {
    struct filter_index *keys;
    size_t count, uncorrelated;
};

/* An empty `correlation` stands for a reply without Correlation Data. */
void awaited_key_init(struct awaited_key *key, struct bytes topic,
                      struct bytes correlation);

static inline struct bytes awaited_key_bytes(const struct awaited_key *key)
{
    return bytes_of(key->text, key->len);
}

static inline bool awaited_is_key(struct bytes filter)
{
    return filter.len > 1 + AWAITED_CORRELATION_SIZE &&
           filter.p[0] == AWAITED_MARK;
}

bool awaited_is_correlated(struct bytes key);

/* `nodes` has a bit for each node id; 0 removes the key. */
void awaited_set(struct awaited *table, struct bytes key, uint64_t nodes);
/* The nodes that wait for a message with this topic and these valid properties.
 * Unless it returns 0, `key` is the message's. */
uint64_t awaited_find(const struct awaited *table, struct bytes topic,
                      struct bytes properties, struct awaited_key *key);
/* Leaves the table empty. */
void awaited_close(struct awaited *table);

#endif
