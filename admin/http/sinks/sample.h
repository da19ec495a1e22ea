/* Copies sinks from the cluster thread, for responses, metrics and alarms.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_SINKS_SAMPLE_H
#define ADMIN_HTTP_SINKS_SAMPLE_H

#include "admin/http/core/context.h"
#include "broker/sinks/sinks.h"
#include "broker/state/model/sinks.h"
#include "broker/state/model/stream_gaps.h"

struct sink_sample {
    char name[SINK_NAME_MAX + 1];
    struct sink_record record; /* with secrets; points into `value` */
    struct buf value;
    struct sink_status status; /* zeros unless this node is the leader */
    bool group_paused;         /* by the policy of its group */
    char mismatch[STREAM_MISMATCH_SIZE]; /* with its stream; empty: none */
    enum count_bound backlog_bound;
    uint64_t backlog, backlog_bytes, oldest_age_s;
    uint64_t delivered, rejected, filtered; /* since this node started */
    uint64_t dead_letters;                  /* stored now */
};

struct sink_samples {
    struct job job;
    struct sink_sample *v; /* in order of name */
    size_t count, cap;
};

/* `done` gets a struct sink_samples. `q` may be NULL. */
void sink_samples_read(struct http *h, struct request *q, job_done_fn *done);
/* NULL if no sink has that name. */
const struct sink_sample *sink_samples_find(const struct job *samples,
                                            struct bytes name);
/* The sink that the request's path names; NULL after answering 404. */
const struct sink_sample *sink_samples_require(struct request *q,
                                               const struct job *samples);

#endif
