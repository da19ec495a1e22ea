#include "admin/http/sinks/sample.h"

#include "base/mem.h"
#include "broker/state/ground/groups/groups.h"

static void sample_group(struct sink_sample *s, struct replica *r,
                         const struct group *g)
{
    const struct lane *letters =
        group_letters(machine_lanes(replica_machine(r)), g);
    uint64_t oldest_ms = group_oldest_ms(g);
    uint64_t now_ms = replica_now_ms(r);
    s->group_paused = g->policy.paused;
    (void)stream_mismatch(g, s->mismatch);
    s->backlog = group_depth(g);
    s->backlog_bound = group_depth_bound(g);
    s->backlog_bytes = group_waiting_bytes(g);
    s->oldest_age_s =
        oldest_ms != 0 && oldest_ms < now_ms ? (now_ms - oldest_ms) / 1000 : 0;
    s->delivered = g->counts.delivered;
    s->filtered = g->counts.filtered;
    s->rejected =
        g->counts.dead_letters + g->counts.dropped[GROUP_DROP_DELIVERIES];
    s->dead_letters = letters != NULL ? letters->count : 0;
}

static void add_sink(void *ctx, struct bytes name,
                     const struct sink_record *record)
{
    struct sink_samples *all = ctx;
    const struct http *h = all->job.http;
    all->v = mem_grow(all->v, &all->cap, all->count + 1, sizeof *all->v);
    struct sink_sample *s = &all->v[all->count++];
    *s = (struct sink_sample){.status =
                                  sinks_status(broker_sinks(h->broker), name)};
    memcpy(s->name, name.p, name.len);
    sink_record_encode(&s->value, record);
    (void)sink_record_decode(&s->record, buf_bytes(&s->value));
    sample_group(s, h->replica, sink_group(replica_machine(h->replica), name));
}

static void samples_run(void *owner, struct job *j)
{
    sink_each(replica_machine(owner), add_sink, j);
}

static void samples_drop(struct job *j)
{
    struct sink_samples *all = (struct sink_samples *)j;
    for (size_t i = 0; i < all->count; i++) {
        buf_close(&all->v[i].value);
    }
    mem_free(all->v);
}

void sink_samples_read(struct http *h, struct request *q, job_done_fn *done)
{
    struct sink_samples *all = mem_zalloc(1, sizeof *all);
    all->job.drop = samples_drop;
    job_cluster(h, q, &all->job, samples_run, done);
}

const struct sink_sample *sink_samples_find(const struct job *samples,
                                            struct bytes name)
{
    const struct sink_samples *all = (const struct sink_samples *)samples;
    for (size_t i = 0; i < all->count; i++) {
        if (bytes_equal_str(name, all->v[i].name)) {
            return &all->v[i];
        }
    }
    return NULL;
}

const struct sink_sample *sink_samples_require(struct request *q,
                                               const struct job *samples)
{
    const struct sink_sample *s =
        sink_samples_find(samples, request_parameter(q, 0));
    if (s == NULL) {
        request_error(q, 404, "NOT_FOUND", "sink \"%s\" not found",
                      PARAMETER_TEXT(q, 0));
    }
    return s;
}
