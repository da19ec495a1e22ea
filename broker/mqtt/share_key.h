/* What the hash strategies of shared groups reckon with: a publisher's node and
 * the replicated machine find the same member for a key. Pure. */
#ifndef BROKER_MQTT_SHARE_KEY_H
#define BROKER_MQTT_SHARE_KEY_H

#include "base/bytes.h"
#include "base/hash.h"

#include <stdint.h>

/* A client's, of a member and of a publisher. */
uint64_t share_identity(struct bytes client_id);

/* A member is chosen for one of so many buckets of keys. */
#define SHARE_KEYS 65536u

static inline uint64_t share_key(uint64_t hash)
{
    return hash_u64(hash % SHARE_KEYS);
}

/* Keys: of a publisher, by the lower half of its identity (queues keep it for
 * each message); */
static inline uint64_t share_key_of_publisher(uint32_t identity)
{
    return share_key(hash_u64(identity));
}
/* of a message, by its first user property `name`; else, or when `name` is
 * empty, by its topic. `properties` is a message's list. */
uint64_t share_key_of_message(struct bytes name, struct bytes topic,
                              struct bytes properties);

/* The text of that key, and its exact hash, which share_key() folds. */
struct bytes share_key_text(struct bytes name, struct bytes topic,
                            struct bytes properties);
uint64_t share_key_hash(struct bytes text);

/* Rendezvous hashing: the member with the lowest rank gets the key. Who leaves
 * leaves its keys to all others, and who joins takes some of each. */
static inline uint64_t share_rank(uint64_t key, uint64_t identity)
{
    return hash_u64(key ^ identity);
}

#endif
