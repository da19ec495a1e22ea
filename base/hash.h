/* Hashing. hash_bytes is keyed per process, so that clients cannot choose
 * collisions; hash_stable has a fixed key, for values that must agree between
 * nodes and over restarts (never used for tables that a client can fill). */
#ifndef BROKER_BASE_HASH_H
#define BROKER_BASE_HASH_H

#include <stddef.h>
#include <stdint.h>

/* Draws the process key from getrandom(2); idempotent. Before the first table
 * is filled: hashes change with the key. */
void hash_init(void);
uint64_t hash_bytes(const void *p, size_t len);
uint64_t hash_stable(uint64_t seed, const void *p, size_t len);

/* Bijective mix of a 64-bit number (not keyed). */
static inline uint64_t hash_u64(uint64_t x)
{
    x ^= x >> 32;
    x *= 0xd6e8feb86659fd93u;
    x ^= x >> 32;
    x *= 0xd6e8feb86659fd93u;
    x ^= x >> 32;
    return x;
}

/* CRC-32C (Castagnoli) of `len` bytes, continuing from `crc` (start with 0). */
uint32_t hash_crc32c(uint32_t crc, const void *p, size_t len);

/* The same by table, whatever the processor can do. */
uint32_t hash_crc32c_portable(uint32_t crc, const void *p, size_t len);

#endif
