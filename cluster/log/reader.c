#include "cluster/log/reader.h"

#include "base/error.h"
#include "base/list.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/thread.h"
#include "cluster/common/message.h"

enum { JOB_READ, JOB_STOP };

struct log_reader {
    struct entry_log *log;
    struct inbox *jobs, *done;
    struct thread *thread;
    bool stop; /* the reader thread's */
};

static int copy_record(void *ctx, const struct entry_record *rec)
{
    struct log_read *read = ctx;
    read->records =
        mem_grow(read->records, &read->cap, read->n + 1, sizeof *read->records);
    read->records[read->n++] =
        (struct core_record){.index = rec->index,
                             .term = rec->term,
                             .type = rec->type,
                             .payload.len = rec->payload.len};
    buf_add(&read->payloads, rec->payload.p, rec->payload.len);
    return read->payloads.len >= read->bytes_max;
}

static void perform(struct entry_log *log, struct log_read *read)
{
    (void)buf_reserve(&read->payloads, 1);
    int rc = entry_log_scan(log, read->from, read->to, copy_record, read);
    read->damaged = rc == ERR_CORRUPT;
    if (rc < 0 && !read->damaged && rc != ERR_NOTFOUND && rc != ERR_BUSY) {
        fatal("cluster", "cannot read the log in %s: %s; " ERROR_DAMAGE_ADVICE,
              env_path(entry_log_env(log)), error_text(rc));
    }
    const uint8_t *payload = read->payloads.data;
    for (size_t i = 0; i < read->n; i++) {
        read->records[i].payload.p = payload;
        payload += read->records[i].payload.len;
    }
}

static void on_job(void *ctx, struct inbox_item *item)
{
    struct log_reader *r = ctx;
    struct log_read *read = container_of(item, struct log_read, item);
    if (item->type == JOB_STOP) {
        r->stop = true;
        log_read_free(read);
        return;
    }
    perform(r->log, read);
    item->type = CLUSTER_LOG_READ;
    inbox_post(r->done, item);
}

static void run(void *arg)
{
    struct log_reader *r = arg;
    while (!r->stop) {
        (void)inbox_wait(r->jobs, -1);
    }
}

struct log_reader *log_reader_start(struct entry_log *log, struct inbox *done)
{
    struct log_reader *r = mem_zalloc(1, sizeof *r);
    r->log = log;
    r->done = done;
    r->jobs = inbox_create(NULL, on_job, r);
    r->thread = thread_start("log-reader", run, r);
    return r;
}

void log_reader_read(struct log_reader *r, uint64_t node, uint64_t from,
                     uint64_t to, size_t bytes_max)
{
    struct log_read *read = mem_alloc(sizeof *read);
    *read = (struct log_read){.item.type = JOB_READ,
                              .node = node,
                              .from = from,
                              .to = to,
                              .bytes_max = bytes_max};
    inbox_post(r->jobs, &read->item);
}

void log_reader_stop(struct log_reader *r)
{
    if (r == NULL) {
        return;
    }
    struct log_read *stop = mem_zalloc(1, sizeof *stop);
    stop->item.type = JOB_STOP;
    inbox_post(r->jobs, &stop->item);
    thread_join(r->thread);
    inbox_destroy(r->jobs);
    mem_free(r);
}

void log_read_free(struct log_read *read)
{
    buf_close(&read->payloads);
    mem_free(read->records);
    mem_free(read);
}
