/* Copies of the streams' definitions and figures, which the cluster thread
 * makes for the API and the metrics. Owner: the admin thread. */
#ifndef ADMIN_HTTP_STREAMS_SAMPLE_H
#define ADMIN_HTTP_STREAMS_SAMPLE_H

#include "admin/http/core/context.h"
#include "broker/mqtt/tenant_name.h"
#include "broker/state/model/stream_gaps.h"

struct stream_reader_sample {
    struct buf subscription;
    struct buf client_id; /* of a private reader */
    bool is_private, paused, seeking;
    uint64_t consumers; /* that are online */
    uint64_t lag, unread, skipped;
    enum count_bound lag_bound, skipped_bound;
};

struct stream_sample {
    char name[STREAM_NAME_MAX + 1];
    char tenant[TENANT_NAME_MAX + 1];
    struct buf filter;
    uint64_t retention_ms, max_bytes;
    bool built_in;
    uint64_t messages, bytes, appended, last_ts;
    struct stream_reader_sample *readers;
    size_t reader_count, reader_cap;
};

struct stream_samples {
    struct job job;
    struct bytes only;
    struct stream_sample v[STREAMS_MAX + 1];
    size_t count;
};

/* Copies a valid definition into a zeroed sample. The caller closes s->filter.
 */
void stream_sample_define(struct stream_sample *s, struct bytes name,
                          const struct stream_record *record);

/* `done` gets a struct stream_samples with all streams, or with at most one if
 * only.p is not NULL. `only` must live as long as the request. */
void stream_samples_read(struct request *q, struct bytes only,
                         job_done_fn *done);

#endif
