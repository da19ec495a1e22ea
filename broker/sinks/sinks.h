/* Runs the cluster's sinks while this node is the leader, each on a thread of
 * its own. broker/state/model/sinks.h describes their replicated state.
 *
 *   sinks.c        follows the settings and the leadership
 *   sink.c         one sink: feeds its runner, proposes its results
 *   runner.c       its thread; window.c, rate.c and batch.c are pure
 *   definition.c   validation and redaction; option.c and file.c read text
 *   secrets.c      settings from files, which secret_file.c watches
 *   destination.c  the shared objects; probe.c makes a test call
 *
 * Owner: the cluster thread, unless stated otherwise. */
#ifndef BROKER_SINKS_SINKS_H
#define BROKER_SINKS_SINKS_H

#include "plugins/sinks/sink.h"

struct replica;
struct sink_file;
struct sinks;

enum sink_state { SINK_STARTING, SINK_RUNNING, SINK_RETRYING };

/* After so many dead letters in a row, the sink is probably misconfigured. */
#define SINK_REJECTING_MIN 3U

/* What only the leader knows of a sink, since it became the leader. */
struct sink_status {
    enum sink_state state;
    double rate;       /* messages delivered per second */
    uint64_t retries;  /* failed attempts, counted per message */
    uint64_t error_ms; /* cluster time of `error`; 0: there was none */
    char error[SINK_ERROR_SIZE];
    /* Dead letters since the last delivery or change, and the last one's error.
     */
    uint64_t rejections;
    uint64_t unparsed; /* those of them whose payload `where` could not read */
    char rejection[SINK_ERROR_SIZE];
};

static inline bool sink_is_rejecting(const struct sink_status *status)
{
    return status->rejections >= SINK_REJECTING_MIN;
}

/* Before replica_start(). */
struct sinks *sinks_create(struct replica *r);
/* The sinks of the configuration file, or NULL. `file` must be valid until the
 * next call or sinks_stop(). Also before replica_start(). */
void sinks_set_file(struct sinks *all, const struct sink_file *file);
/* Each running sink reopens its destination between two batches, and so reads
 * its certificates again. Cluster thread. */
void sinks_reopen(struct sinks *all);
/* Zeros if this node does not run the sink. */
struct sink_status sinks_status(const struct sinks *all, struct bytes name);
/* On another thread, before replica_stop(). Returns when all sink threads have
 * ended. If `graceful`, their current batches get a moment to finish. */
void sinks_stop(struct sinks *all, bool graceful);
/* After replica_destroy(). Accepts NULL. */
void sinks_destroy(struct sinks *all);

#endif
