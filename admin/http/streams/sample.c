#include "admin/http/streams/sample.h"

#include "admin/http/dispatch/visible.h"
#include "base/mem.h"
#include "broker/state/ground/groups/groups.h"

#include <assert.h>

static void add_reader(void *ctx, const struct stream_reader_info *info)
{
    struct stream_sample *s = ctx;
    s->readers = mem_grow(s->readers, &s->reader_cap, s->reader_count + 1,
                          sizeof *s->readers);
    struct stream_reader_sample *r = &s->readers[s->reader_count++];
    *r = (struct stream_reader_sample){.is_private = info->is_private,
                                       .paused = info->group->policy.paused,
                                       .seeking = info->seeking,
                                       .consumers = info->group->online,
                                       .lag = info->lag,
                                       .unread = info->unread,
                                       .skipped = info->skipped};
    r->lag_bound = group_depth_bound(info->group);
    r->skipped_bound = info->group->stream.at.skipped_bound;
    groups_full(&r->subscription, info->group);
    buf_add(&r->client_id, info->client_id.p, info->client_id.len);
}

void stream_sample_define(struct stream_sample *s, struct bytes name,
                          const struct stream_record *record)
{
    assert(name.len < sizeof s->name && record->tenant.len < sizeof s->tenant);
    (void)bytes_put((uint8_t *)s->name, name);
    (void)bytes_put((uint8_t *)s->tenant, record->tenant);
    buf_add(&s->filter, record->filter.p, record->filter.len);
    s->retention_ms = record->retention_ms;
    s->max_bytes = record->max_bytes;
}

static void add_stream(void *ctx, const struct stream_info *info)
{
    struct stream_samples *all = ctx;
    if (all->only.p != NULL && !bytes_equal(all->only, info->name)) {
        return;
    }
    if (!scope_has_stream(all->job.request->scope, &info->record)) {
        return;
    }
    assert(all->count <= STREAMS_MAX);
    struct stream_sample *s = &all->v[all->count++];
    *s = (struct stream_sample){.built_in = info->built_in,
                                .messages = info->messages,
                                .bytes = info->bytes,
                                .appended = info->next,
                                .last_ts = info->last_ts};
    stream_sample_define(s, info->name, &info->record);
    stream_each_reader(replica_machine(all->job.http->replica), info->name,
                       add_reader, s);
}

static void samples_run(void *owner, struct job *j)
{
    stream_each(replica_machine(owner), add_stream, j);
}

static void samples_drop(struct job *j)
{
    struct stream_samples *all = (struct stream_samples *)j;
    for (size_t i = 0; i < all->count; i++) {
        struct stream_sample *s = &all->v[i];
        for (size_t k = 0; k < s->reader_count; k++) {
            buf_close(&s->readers[k].subscription);
            buf_close(&s->readers[k].client_id);
        }
        mem_free(s->readers);
        buf_close(&s->filter);
    }
}

void stream_samples_read(struct request *q, struct bytes only,
                         job_done_fn *done)
{
    struct stream_samples *all = mem_zalloc(1, sizeof *all);
    all->job.drop = samples_drop;
    all->only = only;
    job_cluster(q->http, q, &all->job, samples_run, done);
}
