#include "admin/http/monitoring/traces.h"

#include "admin/http/core/records.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/net/worker.h"

#include <errno.h>

struct traces {
    struct traced {
        struct buf name;
        uint64_t made_ms;    /* tells it from another one of that name */
        struct trace *trace; /* NULL: its file could not be made */
        bool runs;
        bool seen; /* in the records */
    } v[TRACES_MAX];
    size_t count;
    bool looking; /* a look is under way */
};

/* ---- telling the workers */
struct tell_job {
    struct job job;
    struct trace *v[TRACES_MAX];
    size_t count;
};

static void tell_run(void *owner, struct job *j)
{
    struct tell_job *t = (struct tell_job *)j;
    worker_trace(owner, t->v, t->count);
}

static void tell_done(struct request *q, struct job *j)
{
}

static void tell_drop(struct job *j)
{
    struct tell_job *t = (struct tell_job *)j;
    for (size_t i = 0; i < t->count; i++) {
        trace_unref(t->v[i]);
    }
}

static void tell_workers(struct http *h)
{
    for (unsigned w = 0; w < broker_worker_count(h->broker); w++) {
        struct tell_job *t = mem_zalloc(1, sizeof *t);
        for (size_t i = 0; i < h->traces->count; i++) {
            if (h->traces->v[i].runs) {
                t->v[t->count++] = trace_ref(h->traces->v[i].trace);
            }
        }
        t->job.drop = tell_drop;
        job_worker(h, NULL, w, &t->job, tell_run, tell_done);
    }
}

/* ---- looking at the records */

static struct traced *find(const struct traces *all, struct bytes name)
{
    for (size_t i = 0; i < all->count; i++) {
        if (bytes_equal(buf_bytes(&all->v[i].name), name)) {
            return (struct traced *)(uintptr_t)&all->v[i];
        }
    }
    return NULL;
}

static void forget(struct traces *all, struct traced *t)
{
    if (t->trace != NULL) {
        trace_unref(t->trace);
    }
    buf_close(&t->name);
    *t = all->v[--all->count];
}

static void begin(struct http *h, struct bytes name,
                  const struct trace_record *r)
{
    const char *dir = broker_config(h->broker)->data_dir;
    struct traced *t = &h->traces->v[h->traces->count++];
    *t = (struct traced){.made_ms = r->made_ms, .seen = true};
    buf_add(&t->name, name.p, name.len);
    t->trace = trace_create(r->by, r->subject, r->payload, dir);
    if (t->trace == NULL) {
        log_warning("trace", "cannot create the file of trace %s in %s: %s",
                    LOG_TEXT(name.p, name.len), dir, strerror(errno));
    }
}

/* True when what runs is another now. */
static bool look_at(struct http *h, struct bytes name, const json_t *record,
                    uint64_t now_ms)
{
    struct traces *all = h->traces;
    struct trace_record r;
    trace_record_read(record, &r);
    struct traced *t = find(all, name);
    bool ended = false; /* one of that name before */
    if (t != NULL && t->made_ms != r.made_ms) {
        ended = t->runs;
        forget(all, t);
        t = NULL;
    }
    bool due = now_ms >= r.start_ms && now_ms < r.end_ms;
    if (t == NULL && due && all->count < TRACES_MAX) {
        begin(h, name, &r);
        t = &all->v[all->count - 1];
    }
    if (t == NULL) {
        return ended;
    }
    bool runs = due && t->trace != NULL;
    bool changed = runs != t->runs;
    t->runs = runs;
    t->seen = true;
    return changed || ended;
}

static void looked(struct request *q, struct job *j)
{
    struct http *h = j->http;
    struct traces *all = h->traces;
    struct reader r = reader_of(buf_bytes(&((struct setting_rows *)j)->rows));
    struct bytes name;
    json_t *record;
    bool changed = false;
    all->looking = false;
    for (size_t i = 0; i < all->count; i++) {
        all->v[i].seen = false;
    }
    while ((record = record_next(&r, &name)) != NULL) {
        changed |= look_at(h, name, record, clock_wall_ms());
        json_decref(record);
    }
    for (size_t i = all->count; i-- > 0;) {
        if (!all->v[i].seen) {
            changed |= all->v[i].runs;
            forget(all, &all->v[i]);
        }
    }
    if (changed && !h->stopping) {
        tell_workers(h);
    }
}

void traces_tick(struct http *h)
{
    if (!h->traces->looking) {
        h->traces->looking = true;
        records_watch(h, TRACE_KIND, looked);
    }
}

/* ---- what others see */

const struct trace *traces_find(const struct http *h, struct bytes name)
{
    const struct traced *t = find(h->traces, name);
    return t == NULL ? NULL : t->trace;
}

json_t *traces_sizes(const struct http *h)
{
    json_t *o = json_object();
    for (size_t i = 0; i < h->traces->count; i++) {
        const struct traced *t = &h->traces->v[i];
        if (t->trace != NULL) {
            json_object_setn_new(o, (const char *)t->name.data, t->name.len,
                                 json_uint(trace_size(t->trace)));
        }
    }
    return o;
}

struct traces *traces_create(void)
{
    return mem_zalloc(1, sizeof(struct traces));
}

void traces_destroy(struct traces *all)
{
    while (all->count > 0) {
        forget(all, &all->v[all->count - 1]);
    }
    mem_free(all);
}
