/* Shared groups that keep messages, for Prometheus. Labels cost its memory: the
 * oldest GROUPS_SHOWN groups have their own, the others one together. */
#include "admin/http/core/context.h"
#include "admin/http/messages/group_row.h"
#include "admin/http/monitoring/prometheus_groups.h"

#include "base/mem.h"

#include <stdlib.h>

#define GROUPS_SHOWN 100u

struct sampled_group {
    struct bytes subscription;
    uint64_t depth;
    uint64_t oldest_ms; /* when it was published; then its age in seconds */
    uint64_t delivered, redelivered, dropped, dead_letters;
};

struct groups_job {
    struct job job;
    uint64_t now_ms;
    struct buf rows;
    struct sampled_group others;
    bool more; /* than GROUPS_SHOWN */
};

static void groups_drop(struct job *j)
{
    buf_close(&((struct groups_job *)j)->rows);
}

static struct sampled_group sample(const struct group_row *row)
{
    struct sampled_group s = {.depth = row->waiting,
                              .oldest_ms = row->oldest_ms,
                              .delivered = row->counts.delivered,
                              .redelivered = row->counts.redelivered,
                              .dead_letters = row->counts.dead_letters};
    for (unsigned i = 0; i < GROUP_DROPS; i++) {
        s.dropped += row->counts.dropped[i];
    }
    return s;
}

static void add(struct sampled_group *sum, const struct group *g)
{
    uint64_t oldest = group_oldest_ms(g);
    if (oldest != 0 && (sum->oldest_ms == 0 || oldest < sum->oldest_ms)) {
        sum->oldest_ms = oldest;
    }
    sum->depth += group_waiting(g);
    sum->delivered += g->counts.delivered;
    sum->redelivered += g->counts.redelivered;
    sum->dead_letters += g->counts.dead_letters;
    for (unsigned i = 0; i < GROUP_DROPS; i++) {
        sum->dropped += g->counts.dropped[i];
    }
}

static int by_age(const void *a, const void *b)
{
    uint64_t x = (*(const struct group *const *)a)->row.key;
    uint64_t y = (*(const struct group *const *)b)->row.key;
    return (x > y) - (x < y);
}

static void run(void *owner, struct job *j)
{
    struct groups_job *job = (struct groups_job *)j;
    const struct groups *groups = machine_groups(replica_machine(owner));
    const struct group **all =
        mem_alloc((groups_count(groups) + 1) * sizeof *all);
    const struct group *g = NULL;
    size_t cursor = 0;
    size_t n = 0;
    while ((g = groups_next(groups, &cursor)) != NULL) {
        if (g->durable) {
            all[n++] = g;
        }
    }
    qsort(all, n, sizeof *all, by_age);
    for (size_t i = 0; i < n; i++) {
        if (i < GROUPS_SHOWN) {
            group_row_put(&job->rows, all[i]);
        } else {
            add(&job->others, all[i]);
        }
    }
    job->more = n > GROUPS_SHOWN;
    mem_free(all);
    job->now_ms = replica_now_ms(owner);
}

/* ---- as text */

void prometheus_label(struct buf *out, struct bytes text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.p[i] == '\n') {
            buf_add_str(out, "\\n");
            continue;
        }
        if (text.p[i] == '"' || text.p[i] == '\\') {
            buf_add_u8(out, '\\');
        }
        buf_add_u8(out, text.p[i]);
    }
}

static void put_series(struct buf *out, const struct sampled_group *v, size_t n,
                       const char *name, size_t at)
{
    bool gauge = at <= offsetof(struct sampled_group, oldest_ms);
    buf_printf(out, "# TYPE avocet_shared_group_%s %s\n", name,
               gauge ? "gauge" : "counter");
    for (size_t i = 0; i < n; i++) {
        uint64_t value;
        memcpy(&value, (const char *)&v[i] + at, sizeof value);
        buf_printf(out, "avocet_shared_group_%s{subscription=\"", name);
        prometheus_label(out, v[i].subscription);
        buf_printf(out, "\"} %llu\n", (unsigned long long)value);
    }
}

static void put_all(struct buf *out, const struct sampled_group *v, size_t n)
{
    static const struct {
        const char *name;
        size_t at;
    } series[] = {
        {"depth", offsetof(struct sampled_group, depth)},
        {"oldest_age_seconds", offsetof(struct sampled_group, oldest_ms)},
        {"delivered", offsetof(struct sampled_group, delivered)},
        {"redelivered", offsetof(struct sampled_group, redelivered)},
        {"dropped", offsetof(struct sampled_group, dropped)},
        {"dead_letters", offsetof(struct sampled_group, dead_letters)},
    };
    for (size_t i = 0; n > 0 && i < sizeof series / sizeof *series; i++) {
        put_series(out, v, n, series[i].name, series[i].at);
    }
}

static void age(struct sampled_group *s, uint64_t now_ms)
{
    bool old = s->oldest_ms != 0 && now_ms > s->oldest_ms;
    s->oldest_ms = old ? (now_ms - s->oldest_ms) / 1000 : 0;
}

static void done(struct request *q, struct job *j)
{
    const struct groups_job *job = (struct groups_job *)j;
    struct sampled_group v[GROUPS_SHOWN + 1];
    struct buf names = {0};
    struct reader r = reader_of(buf_bytes(&job->rows));
    struct group_row row;
    size_t n = 0;
    size_t ends[GROUPS_SHOWN + 1];
    for (; group_row_next(&r, &row); n++) {
        v[n] = sample(&row);
        group_row_subscription(&names, &row);
        ends[n] = names.len;
    }
    for (size_t i = 0; i < n; i++) {
        size_t from = i == 0 ? 0 : ends[i - 1];
        v[i].subscription = bytes_of(names.data + from, ends[i] - from);
    }
    if (job->more) {
        v[n] = job->others;
        v[n++].subscription = bytes_str("other");
    }
    for (size_t i = 0; i < n; i++) {
        age(&v[i], job->now_ms);
    }
    struct buf *out = q->state;
    put_all(out, v, n);
    buf_close(&names);
    q->next(q);
}

void prometheus_groups(struct request *q, void (*then)(struct request *q))
{
    struct groups_job *job = mem_zalloc(1, sizeof *job);
    job->job.drop = groups_drop;
    q->next = then;
    job_cluster(q->http, q, &job->job, run, done);
}
