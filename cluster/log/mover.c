#include "cluster/log/mover.h"

#include "base/mem.h"
#include "base/thread.h"

#include <assert.h>

#define JOB_STOP (-1)

struct log_mover {
    struct entry_log *log;
    struct inbox *jobs, *done;
    struct thread *thread;
    bool stop; /* the mover thread's */
};

static void on_job(void *ctx, struct inbox_item *item)
{
    struct log_mover *m = ctx;
    if (item->type == JOB_STOP) {
        m->stop = true;
        return;
    }
    entry_log_move_run(m->log);
    inbox_post(m->done, item);
}

static void run(void *arg)
{
    struct log_mover *m = arg;
    while (!m->stop) {
        (void)inbox_wait(m->jobs, -1);
    }
}

struct log_mover *log_mover_start(struct entry_log *log, struct inbox *done)
{
    struct log_mover *m = mem_zalloc(1, sizeof *m);
    m->log = log;
    m->done = done;
    m->jobs = inbox_create(NULL, on_job, m);
    m->thread = thread_start("log-mover", run, m);
    return m;
}

void log_mover_run(struct log_mover *m, struct inbox_item *item)
{
    assert(item->type >= 0);
    inbox_post(m->jobs, item);
}

void log_mover_stop(struct log_mover *m)
{
    struct inbox_item stop = {.type = JOB_STOP};
    inbox_post(m->jobs, &stop);
    thread_join(m->thread);
    inbox_destroy(m->jobs);
    mem_free(m);
}
