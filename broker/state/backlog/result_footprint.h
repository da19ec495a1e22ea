/* Estimates how a step that completes a job would change the stored bytes.
 * Apply does not use it. Owner: the machine's thread. */
#ifndef BROKER_STATE_BACKLOG_RESULT_FOOTPRINT_H
#define BROKER_STATE_BACKLOG_RESULT_FOOTPRINT_H

#include <stdbool.h>
#include <stdint.h>

struct command_publish;
struct machine;

/* Sizes are in bytes. */
struct result_footprint {
    uint64_t added; /* for all receivers of the result, and for its key */
    uint64_t job;   /* 0 if the job is not in memory, or is finished */
    uint64_t freed; /* less than `job` if another receiver may still hold it */
    bool stays_in_memory; /* the result is retained or delayed */
    bool is_awaited; /* it is stored only in queues that are empty, if at all */
};

/* Linear in the filters that match either topic, and in the job's groups. */
struct result_footprint result_footprint_of(const struct machine *m,
                                            const struct command_publish *p);
/* The same as `added`, for a step that cancels a time-out. */
uint64_t result_footprint_of_payment(const struct machine *m,
                                     const struct command_publish *p);

#endif
