/* Random numbers: from the kernel for secrets and seeds, xoshiro256** for the
 * rest. */
#ifndef BROKER_BASE_RAND_H
#define BROKER_BASE_RAND_H

#include <stddef.h>
#include <stdint.h>

void rand_secret(void *out, size_t len); /* getrandom(2), cannot fail */

struct rand {
    uint64_t s[4];
};
void rand_seed(struct rand *r, uint64_t seed);
uint64_t rand_u64(struct rand *r);
/* 0 <= result < bound, bound > 0. */
uint64_t rand_below(struct rand *r, uint64_t bound);

#endif
