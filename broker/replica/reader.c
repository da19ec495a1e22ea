#include "broker/replica/reader.h"

#include "base/error.h"
#include "base/inbox.h"
#include "base/mem.h"
#include "base/thread.h"

#include <stdatomic.h>

struct read_job {
    struct inbox_item item;
    struct lane_read *read; /* NULL: the thread is to end */
    disk_reader_fn *done;
    void *ctx;
};

struct disk_reader {
    struct tables *tables;
    struct inbox *jobs, *answers;
    struct thread *thread;
    _Atomic bool stopping;
    bool ended; /* the reader's thread */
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

static void run(void *arg)
{
    struct disk_reader *d = arg;
    while (!d->ended) {
        (void)inbox_wait(d->jobs, -1);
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
