/* Reads of lanes in simulated time: each is fetched after one delay and
 * answered after another. Takes the place of broker/replica/reader.c. */
#include "tests/sim/sim_world.h"

#include "base/error.h"
#include "base/mem.h"
#include "broker/replica/reader.h"

#include <event2/event.h>

struct read_job {
    struct list link;
    struct lane_read *read;
    bool fetched;
    disk_reader_fn *done;
    void *ctx;
};

struct disk_reader {
    struct tables *tables;
    struct event *timer;
    struct list jobs;
};

/* Some reads outlast an election. */
static void wait_a_while(const struct disk_reader *reader)
{
    struct sim *s = sim_current;
    bool slow = !s->calm && sim_below(s, 200) == 0;
    uint64_t us = sim_below(s, slow ? 1500 * SIM_MS : SIM_MS);
    const struct timeval wait = {.tv_sec = (time_t)(us / 1000000),
                                 .tv_usec = (suseconds_t)(us % 1000000)};
    (void)event_add(reader->timer, &wait);
}

static void answer(struct read_job *job)
{
    list_remove(&job->link);
    job->done(job->ctx, job->read);
    mem_free(job);
}

static void on_timer(evutil_socket_t fd, short what, void *ctx)
{
    struct disk_reader *reader = ctx;
    struct read_job *job =
        container_of(reader->jobs.next, struct read_job, link);
    if (job->fetched) {
        answer(job);
    } else {
        struct tables_view *view = NULL;
        (void)tables_view_open(reader->tables, &view);
        lane_read_fetch(job->read, view);
        tables_view_close(view);
        job->fetched = true;
    }
    if (!list_empty(&reader->jobs)) {
        wait_a_while(reader);
    }
}

struct disk_reader *disk_reader_start(struct event_base *base,
                                      struct tables *tables)
{
    struct disk_reader *reader = mem_zalloc(1, sizeof *reader);
    reader->tables = tables;
    reader->timer = event_new(base, -1, 0, on_timer, reader);
    list_init(&reader->jobs);
    return reader;
}

void disk_reader_submit(struct disk_reader *reader, struct lane_read *read,
                        disk_reader_fn *done, void *ctx)
{
    struct read_job *job = mem_zalloc(1, sizeof *job);
    job->read = read;
    job->done = done;
    job->ctx = ctx;
    if (list_empty(&reader->jobs)) {
        wait_a_while(reader);
    }
    list_push_back(&reader->jobs, &job->link);
}

void disk_reader_stop(struct disk_reader *reader)
{
    if (reader == NULL) {
        return;
    }
    LIST_FOREACH_SAFE (it, &reader->jobs) {
        struct read_job *job = container_of(it, struct read_job, link);
        job->read->status = ERR_CLOSED;
        answer(job);
    }
    event_free(reader->timer);
    mem_free(reader);
}
