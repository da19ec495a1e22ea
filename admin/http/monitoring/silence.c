#include "admin/http/monitoring/silence.h"

#include "base/mem.h"
#include "broker/net/worker.h"

#include <assert.h>

struct scan {
    struct job job;
    struct silence *silence;
    uint64_t limit_ms;
    unsigned count;
    struct buf rows; /* client id, jobs held, silence in milliseconds */
};

static void add_client(void *ctx, const struct session_info *info)
{
    struct scan *scan = ctx;
    if (scan->count < SILENCE_ALARMS_MAX) {
        scan->count++;
        buf_add_blob(&scan->rows, info->client_id);
        buf_add_u64(&scan->rows, info->jobs_held);
        buf_add_u64(&scan->rows, info->jobs_silent_ms);
    }
}

static void scan_run(void *owner, struct job *j)
{
    struct scan *scan = (struct scan *)j;
    session_host_each_silent(worker_sessions(owner), scan->limit_ms, add_client,
                             scan);
}

static void scan_done(struct request *q, struct job *j)
{
    const struct scan *scan = (const struct scan *)j;
    struct silence *s = scan->silence;
    assert(s->pending > 0);
    buf_add(&s->collecting, scan->rows.data, scan->rows.len);
    if (--s->pending == 0) {
        buf_close(&s->found);
        s->found = s->collecting;
        s->collecting = (struct buf){0};
    }
}

static void scan_drop(struct job *j)
{
    buf_close(&((struct scan *)j)->rows);
}

static void start_round(struct silence *s, struct http *h, uint64_t limit_ms)
{
    unsigned workers = broker_worker_count(h->broker);
    s->pending = workers;
    for (unsigned i = 0; i < workers; i++) {
        struct scan *scan = mem_zalloc(1, sizeof *scan);
        scan->job.drop = scan_drop;
        scan->silence = s;
        scan->limit_ms = limit_ms;
        job_worker(h, NULL, i, &scan->job, scan_run, scan_done);
    }
}

static void report(const struct silence *s, struct alarms *alarms)
{
    struct reader in = reader_of(buf_bytes(&s->found));
    for (unsigned n = 0; n < SILENCE_ALARMS_MAX && reader_left(&in) > 0; n++) {
        struct bytes id = reader_blob(&in);
        const char *text = BYTES_TEXT(id);
        unsigned long long held = reader_u64(&in);
        unsigned long long silent_s = reader_u64(&in) / 1000;
        if (held == 0) {
            alarms_see(alarms, ALARM_CONSUMER_SILENT, text,
                       "client \"%s\" lets its jobs time out, and has not "
                       "acknowledged or extended one for %llu s; restart it, "
                       "or raise ack_timeout_s",
                       text, silent_s);
            continue;
        }
        alarms_see(alarms, ALARM_CONSUMER_SILENT, text,
                   "client \"%s\" holds jobs of a shared group (%llu) and has "
                   "left one unacknowledged for %llu s; restart it, "
                   "and set ack_timeout_s; if jobs take this long, publish to "
                   "$job/extend or raise consumer_silence_alarm",
                   text, held, silent_s);
    }
}

void silence_check(struct silence *s, struct http *h, struct alarms *alarms)
{
    uint64_t limit_s = h->alarm_options.silence_s;
    if (limit_s == 0) {
        buf_clear(&s->found);
        return;
    }
    report(s, alarms);
    if (s->pending == 0) {
        start_round(s, h, limit_s * 1000);
    }
}

void silence_close(struct silence *s)
{
    buf_close(&s->found);
    buf_close(&s->collecting);
}
