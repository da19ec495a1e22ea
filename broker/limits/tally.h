/* How many of something each key has, counted by several threads: 64-bit keys
 * (hashes), a lock for each of a few parts of the table. A key with none costs
 * no memory.
 * Owner: any thread. */
#ifndef BROKER_BASE_TALLY_H
#define BROKER_BASE_TALLY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct tally;

struct tally *tally_create(void);
void tally_destroy(struct tally *t); /* accepts NULL; whatever is counted */

/* One more of `key`, unless it has `max` already (false). */
bool tally_enter(struct tally *t, uint64_t key, uint32_t max);
/* One less; it had one. */
void tally_leave(struct tally *t, uint64_t key);
uint32_t tally_count(struct tally *t, uint64_t key);
/* How many keys have any. */
size_t tally_keys(struct tally *t);

#endif
