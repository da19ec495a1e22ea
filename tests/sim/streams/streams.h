/* Streams runs: readers follow one stream under the simulator's random faults.
 * See tests/sim/README.md for the invariants S1 to S6.
 *
 *   node.c     a node as a struct sim_machine; it publishes, and keeps the log
 *   readers.c  MQTT 5.0 clients, and the checks of what they receive
 *
 * One thread. */
#ifndef TESTS_SIM_STREAMS_STREAMS_H
#define TESTS_SIM_STREAMS_STREAMS_H

#include "broker/state/model/streams.h"
#include "tests/sim/default_node.h"

#define STREAMS_NAME   "s"
#define STREAMS_SHARED "$share/g/$stream/" STREAMS_NAME
enum { STREAMS_MESSAGES_MAX = 6000, STREAMS_READERS = 7 };

/* A message of the stream, as the log implies it. Its index is its number. */
struct logged_message {
    uint64_t payload; /* an odd one has the topic t/1, and an even one t/0 */
    uint64_t ts;
    bool reached_group; /* a member of the shared reader has received it */
};

struct sim_reader {
    struct mq_conn *conn; /* NULL: offline */
    uint64_t dialled_at;  /* simulated microseconds */
    bool subscribed;
    bool has_offset;
    uint64_t offset;
    /* Its next new message has a number from `low` to `high`. They are equal
     * once it has received one. UINT64_MAX: its SUBACK will tell. */
    uint64_t low, high;
    bool has_started;
};

struct eviction_count {
    uint64_t node, count;
};

struct streams_run {
    bool evicts;             /* its share of the disk is lower than its limit */
    uint64_t evicted_before; /* the counter at the start of the run */
    uint64_t evicted;        /* in this run, up to the last applied entry */
    struct u64map counts;    /* log index -> its first struct eviction_count */
    uint64_t recounted;      /* of `evicted`, by the next leader */
    bool trims; /* the stream's limit is so low that readers are overtaken */
    uint64_t index;  /* of the last entry that any node has applied */
    int64_t skew_ms; /* of the calendar, at that entry */
    uint64_t published;
    struct logged_message log[STREAMS_MESSAGES_MAX];
    uint64_t first, next; /* of the stream, at that entry */
    struct sim_reader readers[STREAMS_READERS];
    struct mq_conn **conns; /* all of the run */
    size_t conn_count, conn_cap;
};

/* Readers connect to this node, read, and hang up now and then. */
void readers_step(struct streams_run *run, struct mq_node *n,
                  struct rand *random, bool calm);
/* All are subscribed, and have read what was written to them. */
bool readers_rest(const struct streams_run *run);
void readers_verdict(const struct streams_run *run);
void readers_close(struct streams_run *run);

#endif
