/* Keeps disk reads of delayed messages and ended names out of apply.
 *
 * Before a log entry is applied, the rows that it needs are read. While the
 * page cache has them, the cluster thread reads only the first few, as a
 * sample. Once a read has gone to the disk, a pool of threads takes over for a
 * while, and also reads for the entries that follow. Apply waits for them, but
 * the event loop does not. The same holds for messages that are nearly due.
 *
 * This only affects timing: a row that was missed is read by apply.
 * Owner: the cluster thread. The simulator replaces this module. */
#ifndef BROKER_REPLICA_PREFETCH_H
#define BROKER_REPLICA_PREFETCH_H

#include <stdbool.h>
#include <stdint.h>

struct cluster;
struct machine;
struct tables;
struct timeout_name;

/* Borrows its arguments until prefetch_stop(). */
struct prefetch *prefetch_start(struct cluster *cluster, struct tables *tables,
                                struct machine *machine);
/* May the next log entry be applied? If not, the loop is woken when it may. */
bool prefetch_is_ready(struct prefetch *p);
/* May the name be looked up without waiting for the disk? If not, ask again
 * later. `*ticket` is 0 at the first call. */
bool prefetch_name(struct prefetch *p, const struct timeout_name *name,
                   uint64_t *ticket);
/* Calls delayed_step() when its messages have been read. Returns true if more
 * can be done at once. `now_ms` is cluster time. */
bool prefetch_step(struct prefetch *p, uint64_t now_ms);
/* Waits for the running reads, and frees. Accepts NULL. */
void prefetch_stop(struct prefetch *p);

#endif
