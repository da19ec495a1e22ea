/* Which rows will a command read from the disk? The answer is a guess, since
 * earlier commands may change it. Owner: the cluster thread. */
#ifndef BROKER_REPLICA_PREFETCH_PLAN_H
#define BROKER_REPLICA_PREFETCH_PLAN_H

#include "base/bytes.h"

struct command;
struct machine;
struct timeout_name;

/* Set `machine`; the rest starts as zero. */
struct prefetch_plan {
    struct machine *machine;
    struct buf delayed, ended; /* keys (u64) of ROW_DELAYED and of ROW_ENDED */
    /* Finding a name's end costs a digest, and most names have none. So after
     * some such names in a row, only a sample is tried, unless this is set. */
    bool is_thorough;
    size_t misses; /* those names; the caller resets it for each log entry */
    bool has_skipped;
};

/* For the pending message and the end of this name. */
void prefetch_plan_name(struct prefetch_plan *plan,
                        const struct timeout_name *name);
/* For the rows that the command itself names. Returns true if it also needs
 * prefetch_plan_endings(). */
bool prefetch_plan_command(struct prefetch_plan *plan, const struct command *c);
/* For the earlier ends of the messages that the command ends. Call it just
 * before apply, when those messages have been read. */
void prefetch_plan_endings(struct prefetch_plan *plan, const struct command *c);
size_t prefetch_plan_count(const struct prefetch_plan *plan);
void prefetch_plan_close(struct prefetch_plan *plan);

#endif
