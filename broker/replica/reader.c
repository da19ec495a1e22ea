#include "broker/replica/reader.h"

#include "base/clock.h"
#include "base/error.h"
#include "base/inbox.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/thread.h"

#include <stdatomic.h>

/* The scrub reads about 1 MB a second, and rests an hour after each pass. */
#define SCRUB_BYTES    (1u << 20)
#define SCRUB_STEP_MS  1000u
#define SCRUB_PAUSE_MS 3600000u
#define SCRUB_PAUSED   1

struct read_job {
    struct inbox_item item;
    struct lane_read *read; /* NULL: the thread is to end */
    disk_reader_fn *done;
    void *ctx;
};

struct scrub {
    uint64_t due_ms; /* monotonic */
    uint8_t table;
    uint64_t key;
    size_t bytes; /* of this step */
};

struct disk_reader {
    struct tables *tables;
    struct inbox *jobs, *answers;
    struct thread *thread;
    _Atomic bool stopping;
    bool ended;         /* the reader's thread */
    struct scrub scrub; /* the reader's thread */
};

/* ---- the reader's thread */

static void fetch(struct disk_reader *d, struct lane_read *read)
{
    struct tables_view *view = NULL;
    read->status = atomic_load(&d->stopping)
                       ? ERR_CLOSED
                       : tables_view_open(d->tables, &view);
    if (read->status == 0) {
        lane_read_fetch(read, view);
        tables_view_close(view);
    }
}

static void on_job(void *ctx, struct inbox_item *item)
{
    struct disk_reader *d = ctx;
    struct read_job *job = container_of(item, struct read_job, item);
    if (job->read == NULL) {
        d->ended = true;
        mem_free(job);
        return;
    }
    fetch(d, job->read);
    inbox_post(d->answers, item);
}

/* The storage layer has verified the row's checksum. */
static int scrub_row(void *ctx, uint64_t key, struct bytes value)
{
    struct scrub *s = ctx;
    s->key = key;
    if (s->bytes >= SCRUB_BYTES) {
        return SCRUB_PAUSED;
    }
    s->bytes += value.len + sizeof key;
    return 0;
}

static void scrub_step(struct disk_reader *d, uint64_t now_ms)
{
    struct scrub *s = &d->scrub;
    struct tables_view *view = NULL;
    s->bytes = 0;
    s->due_ms = now_ms + SCRUB_STEP_MS;
    if (tables_view_open(d->tables, &view) != 0) {
        return;
    }
    int rc = tables_view_scan(view, s->table, s->key, scrub_row, s);
    tables_view_close(view);
    if (rc == ERR_CORRUPT) {
        fatal("replica", "a backlog in %s is damaged; " ERROR_DAMAGE_ADVICE,
              env_path(tables_env(d->tables)));
    }
    if (rc != 0) {
        return;
    }
    s->key = 0;
    if (++s->table == ROW_LANE_TABLES_END) {
        s->table = ROW_RECORD;
        s->due_ms = now_ms + SCRUB_PAUSE_MS;
    }
}

static void run(void *arg)
{
    struct disk_reader *d = arg;
    d->scrub = (struct scrub){.due_ms = clock_mono_ms() + SCRUB_STEP_MS,
                              .table = ROW_RECORD};
    while (!d->ended) {
        uint64_t now_ms = clock_mono_ms();
        if (now_ms >= d->scrub.due_ms) {
            scrub_step(d, now_ms);
        }
        (void)inbox_wait(d->jobs, (int)(d->scrub.due_ms - now_ms));
    }
}

/* ---- the cluster thread */

static void on_answer(void *ctx, struct inbox_item *item)
{
    struct read_job *job = container_of(item, struct read_job, item);
    job->done(job->ctx, job->read);
    mem_free(job);
}

struct disk_reader *disk_reader_start(struct event_base *base,
                                      struct tables *tables)
{
    struct disk_reader *d = mem_zalloc(1, sizeof *d);
    d->tables = tables;
    d->jobs = inbox_create(NULL, on_job, d);
    d->answers = inbox_create(base, on_answer, d);
    d->thread = thread_start("reader", run, d);
    return d;
}

void disk_reader_submit(struct disk_reader *reader, struct lane_read *read,
                        disk_reader_fn *done, void *ctx)
{
    struct read_job *job = mem_zalloc(1, sizeof *job);
    job->read = read;
    job->done = done;
    job->ctx = ctx;
    inbox_post(reader->jobs, &job->item);
}

void disk_reader_stop(struct disk_reader *reader)
{
    if (reader == NULL) {
        return;
    }
    atomic_store(&reader->stopping, true);
    disk_reader_submit(reader, NULL, NULL, NULL);
    thread_join(reader->thread);
    inbox_destroy(reader->jobs);
    inbox_destroy(reader->answers);
    mem_free(reader);
}
