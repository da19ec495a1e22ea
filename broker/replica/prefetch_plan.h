/* Which rows will a command read from the disk? The answer is a guess, since
 * earlier commands may change it. Owner: the cluster thread. */
#ifndef BROKER_REPLICA_PREFETCH_PLAN_H
#define BROKER_REPLICA_PREFETCH_PLAN_H

#include "base/bytes.h"

struct command;
struct machine;
struct timeout_name;

/* Finding a name's end costs a digest, and most names have none. So a sample
 * has only one name in so many. It is prime, to avoid patterns in a load. */
#define PREFETCH_SAMPLE_STRIDE 7U

/* Set `machine`; the rest starts as zero. */
struct prefetch_plan {
    struct machine *machine;
    struct buf delayed, ended; /* keys (u64) of ROW_DELAYED and of ROW_ENDED */
};

/* For the pending message and the end of this name. */
void prefetch_plan_name(struct prefetch_plan *plan,
                        const struct timeout_name *name);
/* For the messages that the command names, and if `with_ends`, for the ends of
 * its names. Returns true if it also needs prefetch_plan_endings(). */
bool prefetch_plan_command(struct prefetch_plan *plan, const struct command *c,
                           bool with_ends);
/* For the earlier end of this message's name. Reads the message. */
void prefetch_plan_ending(struct prefetch_plan *plan, uint64_t id);
/* For the earlier ends of the messages that a log entry ends. Call it just
 * before apply, when those messages have been read. */
void prefetch_plan_endings(struct prefetch_plan *plan, struct bytes entry);
/* For up to about `max` of the ends that the next log entry reads. It decodes
 * only a sample of the commands. */
void prefetch_plan_sample(struct prefetch_plan *plan, struct bytes entry,
                          size_t max);
size_t prefetch_plan_count(const struct prefetch_plan *plan);
void prefetch_plan_close(struct prefetch_plan *plan);

#endif
