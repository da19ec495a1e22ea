/* The memory budget of the process. All sizes are bytes.
 *
 * The ceiling is the amount at which the kernel kills the process or refuses
 * allocations: the lowest of the cgroup limits, RLIMIT_DATA and physical
 * memory. The limit lies below it, to leave room for the page cache and for
 * work that cannot be refused.
 * Owner: any thread. The readers are cheap enough to call for every message. */
#ifndef BASE_BUDGET_H
#define BASE_BUDGET_H

#include <stdbool.h>
#include <stdint.h>

#define BUDGET_SAMPLE_MS       20u
#define BUDGET_DEFAULT_PERCENT 75u /* of the ceiling */
#define BUDGET_MAX_PERCENT     90u /* of the ceiling */
#define BUDGET_TIGHT_PERCENT   90u /* of the limit */
#define BUDGET_RELAXED_PERCENT 80u /* of the limit */

/* Reads the ceiling again and sets the limit, at most BUDGET_MAX_PERCENT of the
 * ceiling. 0, the initial value, selects BUDGET_DEFAULT_PERCENT. */
void budget_set_limit(uint64_t bytes);

/* The effective limit; never 0. */
uint64_t budget_limit(void);

/* Anonymous memory in use, without mapped files and without the free pages that
 * the allocator keeps. Up to 5 % of the limit are deducted for freed memory
 * between live objects. Under RLIMIT_DATA, address space counts if it is the
 * scarcer resource. The value is up to BUDGET_SAMPLE_MS old; below half the
 * limit it may be a few seconds old. */
uint64_t budget_used(void);

/* True from when usage reaches BUDGET_TIGHT_PERCENT of the limit until it falls
 * below BUDGET_RELAXED_PERCENT, or has stayed below the former for 10 s.
 * Callers then refuse new stored work. */
bool budget_is_tight(void);

/* Called by thread_start() on each new thread. Under RLIMIT_DATA, it makes all
 * threads share one allocator arena: an arena never returns address space, so
 * memory that one arena has freed would be of no use to the others. */
void budget_attach_thread(void);

#endif
