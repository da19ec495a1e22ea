/* Spaces a sink's messages by the rate of its group's policy. Pure: times are
 * arguments, in milliseconds. Owner: the sink's thread. */
#ifndef BROKER_SINKS_RATE_H
#define BROKER_SINKS_RATE_H

#include <stddef.h>
#include <stdint.h>

/* A sink with a rate saves up for at most so long while it is idle or writes.
 */
#define SINK_RATE_BURST_MS 100U
/* A sink that has reached its rate waits at least so long, so that it writes
 * batches instead of single messages. */
#define SINK_RATE_STEP_MS 20U

/* Zero-initialized has no limit. */
struct sink_rate {
    uint64_t interval_ns; /* between two messages; 0: no limit */
    uint64_t next_ns;     /* when the rate permits the next message */
    uint64_t step_ms;     /* no batch before this time */
};

void sink_rate_set(struct sink_rate *r, uint64_t interval_ns, uint64_t now_ms);
/* When it permits the next batch. */
uint64_t sink_rate_due(const struct sink_rate *r);
/* How many messages it permits; at least one. The rate must be due. */
size_t sink_rate_permits(struct sink_rate *r, uint64_t now_ms);
/* Charges at most that many. */
void sink_rate_charge(struct sink_rate *r, size_t count, uint64_t now_ms);

#endif
