#include "admin/http/monitoring/prometheus_sinks.h"

#include "admin/http/monitoring/prometheus_groups.h"
#include "admin/http/sinks/sample.h"

enum {
    BACKLOG,
    BYTES,
    AGE,
    PAUSED,
    FAILING,
    REJECTING,
    DELIVERED,
    REJECTED,
    FILTERED,
    RETRIES
};

static const struct {
    const char *type, *name, *help;
} metrics[] = {
    [BACKLOG] = {"gauge", "sink_backlog",
                 "Messages that the destination has not confirmed; an upper "
                 "bound if the sink filters a stream."},
    [BYTES] = {"gauge", "sink_backlog_bytes", "Size of those messages."},
    [AGE] = {"gauge", "sink_oldest_age_seconds",
             "Age of the oldest of those messages."},
    [PAUSED] = {"gauge", "sink_paused", "1 if the sink is paused."},
    [FAILING] = {"gauge", "sink_failing",
                 "1 if this node runs the sink and is retrying."},
    [REJECTING] = {"gauge", "sink_rejecting",
                   "1 if this node runs the sink and all its last messages "
                   "became dead letters."},
    [DELIVERED] = {"counter", "sink_delivered",
                   "Messages that the destination has confirmed."},
    [REJECTED] = {"counter", "sink_rejected",
                  "Messages that the destination has rejected."},
    [FILTERED] = {"counter", "sink_filtered",
                  "Messages that did not match the sink's where setting."},
    [RETRIES] = {"counter", "sink_retries",
                 "Failed delivery attempts of this node, per message."},
};

static uint64_t value_of(const struct sink_sample *s, size_t metric)
{
    const uint64_t values[] = {[BACKLOG] = s->backlog,
                               [BYTES] = s->backlog_bytes,
                               [AGE] = s->oldest_age_s,
                               [PAUSED] = s->record.paused || s->group_paused,
                               [FAILING] = s->status.state == SINK_RETRYING,
                               [REJECTING] = sink_is_rejecting(&s->status),
                               [DELIVERED] = s->delivered,
                               [REJECTED] = s->rejected,
                               [FILTERED] = s->filtered,
                               [RETRIES] = s->status.retries};
    return values[metric];
}

static void put_samples(struct request *q, struct job *j)
{
    const struct sink_samples *all = (const struct sink_samples *)j;
    struct buf *out = q->state;
    for (size_t m = 0; m < sizeof metrics / sizeof *metrics; m++) {
        prometheus_describe(out, metrics[m].type, metrics[m].name,
                            metrics[m].help);
        for (size_t i = 0; i < all->count; i++) {
            buf_printf(out, "avocet_%s{sink=\"%s\"} %llu\n", metrics[m].name,
                       all->v[i].name,
                       (unsigned long long)value_of(&all->v[i], m));
        }
    }
    q->next(q);
}

void prometheus_sinks(struct request *q, void (*then)(struct request *q))
{
    q->next = then;
    sink_samples_read(q->http, q, put_samples);
}
