/* Decides when the leader starts the next round of replication. A round costs
 * every node a sync and several wake-ups, however few entries it has. So while
 * entries arrive faster than rounds end, rounds start at most once in twice
 * their duration, and at least every ROUND_SPACING_MAX_US. A quiet cluster and
 * a client that waits for each acknowledgement are not delayed. Wider spacing
 * saves CPU time, but lowers the throughput of several such clients by more.
 *
 * It also decides whether a round is thrifty (see core_replicate()). That needs
 * steady traffic, small rounds, and fast disks and links, so that waiting for a
 * particular majority costs little. A thrifty round that is late goes to every
 * follower, and so do the next rounds: the more, the more often that happens.
 *
 * Pure. Times are monotonic microseconds. Zero-initialised is valid. */
#ifndef CLUSTER_LOG_ROUND_PACER_H
#define CLUSTER_LOG_ROUND_PACER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define ROUND_SPACING_MAX_US 2000u
/* Durations are averaged up to that spacing, so at this average every recent
 * round was longer. Such rounds are not spaced: a slow disk batches them
 * anyway. */
#define ROUND_SLOW_US 1990u
/* Payloads of this size in two successive rounds are worth their cost. Such
 * traffic is often limited by a window, and waiting would slow it down. */
#define ROUND_BYTES_MAX (4u << 10)
/* Thrifty rounds start within this time of each other, */
#define ROUND_STEADY_US 10000u
/* take less than this on average, */
#define ROUND_FAST_US 1000u
/* and are late after this time. */
#define ROUND_LATE_US 2000u
/* The most rounds that go to every follower after a late one. */
#define ROUND_BACKOFF_MAX 256u

struct round_pacer {
    uint64_t entries, bytes, last;  /* that wait; `last` is an index */
    bool overlapped;                /* they came while a round ran */
    bool busy;                      /* the previous round suggests more */
    uint64_t started, started_us;   /* last index and start of that round */
    uint64_t timed, timed_us;       /* the same of one that is timed; 0: none */
    uint64_t started_bytes;         /* of the previous round */
    uint64_t round_us;              /* moving average */
    bool thrifty;                   /* the previous round, unless it is late */
    uint32_t backoff, backoff_left; /* in rounds */
};

/* Entries up to index `last` were appended. */
void round_pacer_add(struct round_pacer *p, uint64_t last, size_t entries,
                     size_t bytes);
/* Returns the time until which they wait, which is after now_us. With 0 none
 * wait any longer, and the caller starts their round. `applied` is an index. */
uint64_t round_pacer_step(struct round_pacer *p, uint64_t applied,
                          uint64_t now_us);
/* When a thrifty round in progress will be late, or 0 without such a round.
 * Call round_pacer_step() then, which clears `thrifty`. */
uint64_t round_pacer_late_us(const struct round_pacer *p, uint64_t applied);
/* Every round that was started has ended. */
bool round_pacer_idle(const struct round_pacer *p, uint64_t applied);

#endif
