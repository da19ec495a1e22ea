/* The keys that encrypt a node's TLS session tickets (RFC 5077, RFC
 * 8446 4.6.1).
 *
 * A key encrypts new tickets for one period, a quarter of the ticket lifetime.
 * It decrypts them for one more lifetime, and is then erased. Its successor is
 * random, and is created half a period early, so that other nodes have it
 * before its first ticket. Every node creates the keys that it lacks, and sets
 * of keys merge in any order, so no leader is needed.
 *
 * Times are UNIX time in seconds. Any thread; a mutex protects the set. */
#ifndef BASE_TLS_TICKET_KEYS_H
#define BASE_TLS_TICKET_KEYS_H

#include "base/bytes.h"

#define TICKET_LIFETIME_MAX_S  604800U /* RFC 8446 4.6.1 */
#define TICKET_KEY_NAME_SIZE   16U
#define TICKET_KEY_SECRET_SIZE 32U
/* A node creates at most 7 live keys. A full set accepts no keys from other
 * nodes, and drops its oldest to create one. */
#define TICKET_KEYS_MAX         512U
#define TICKET_KEYS_ENCODED_MAX (32U << 10)

struct ticket_key {
    uint64_t start_s;    /* of its period */
    uint32_t lifetime_s; /* on the node that created it */
    /* Public, and a digest of the secret, so it also detects damage. */
    uint8_t name[TICKET_KEY_NAME_SIZE];
    uint8_t secret[TICKET_KEY_SECRET_SIZE];
};

struct ticket_keys;

/* The set is empty, and its lifetime is 0. */
struct ticket_keys *ticket_keys_create(void);
/* A shorter lifetime also applies to existing keys. 0 erases them all. */
void ticket_keys_set_lifetime(struct ticket_keys *k, uint32_t lifetime_s,
                              uint64_t now_s);
/* Erases expired keys and creates those that are due. Call it every second. */
void ticket_keys_rotate(struct ticket_keys *k, uint64_t now_s);
/* Rises whenever a key is added or erased. */
uint64_t ticket_keys_version(struct ticket_keys *k);

/* Copies the key for a new ticket. If the lifetime is 0, that is a random key
 * which is not stored. The caller wipes the copy. */
void ticket_keys_current(struct ticket_keys *k, uint64_t now_s,
                         struct ticket_key *out);
/* Copies the key with this name. False if it is unknown or has expired. */
bool ticket_keys_find(struct ticket_keys *k, const uint8_t *name,
                      uint64_t now_s, struct ticket_key *out);

/* Writes all keys, unencrypted, and returns their size. `out` has
 * TICKET_KEYS_ENCODED_MAX bytes, which the caller wipes. */
size_t ticket_keys_encode(struct ticket_keys *k, uint8_t *out);
/* True if `in` begins like the output of ticket_keys_encode(). */
bool ticket_keys_is_encoding(struct bytes in);
/* Adds the keys of an encoding that are valid now, and ignores bytes after it.
 * Returns 0, or ERR_CORRUPT after adding the keys before the damage. */
int ticket_keys_merge(struct ticket_keys *k, struct bytes in, uint64_t now_s);

void ticket_keys_destroy(struct ticket_keys *k); /* accepts NULL */

#endif
