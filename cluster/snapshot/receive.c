#include "cluster/snapshot/receive.h"

#include "base/error.h"
#include "base/mem.h"
#include "base/thread.h"
#include "cluster/common/message.h"
#include "cluster/snapshot/stream.h"
#include "cluster/snapshot/stream_io.h"
#include "storage/snapshot.h"

#include <stdio.h>

struct snapshot_receive_run {
    struct snapshot_receive_options opt;
    struct stream_io io;
    struct thread *thread;
};

static int fail(struct snapshot_receive *r, const char *what, int rc)
{
    (void)snprintf(r->why, sizeof r->why, "%s: %s", what, error_text(rc));
    return rc;
}

/* Feeds the writer until the end frame. */
static int receive_rows(struct snapshot_receive *r, struct snapshot_writer *w)
{
    struct stream_io *io = &r->run->io;
    for (;;) {
        struct wire_frame f = {0};
        size_t used = 0;
        int rc = stream_io_frame(io, WIRE_SNAPSHOT_MAX, &f, &used);
        if (rc != 0) {
            return fail(r, "receive", rc);
        }
        if (f.kind == WIRE_SNAPSHOT_END) {
            return 0;
        }
        if (f.kind != WIRE_SNAPSHOT_DATA) {
            return fail(r, "receive", ERR_CORRUPT);
        }
        r->bytes += f.body.len;
        rc = snapshot_writer_feed(w, f.body);
        if (rc != 0) {
            return fail(r, "cannot write the staging directory", rc);
        }
        buf_consume(&io->in, used);
    }
}

/* What the stream's hash has vouched for, as it lies on the disk. */
static int read_meta(struct snapshot_receive *r)
{
    struct tables *staged = NULL;
    int rc = tables_open(&staged, &r->run->opt.staging, r->why);
    if (rc != 0) {
        return rc;
    }
    rc = tables_meta(staged, &r->meta);
    tables_close(staged);
    return rc == 0 ? 0 : fail(r, "cannot read the staged snapshot", rc);
}

static int receive(struct snapshot_receive *r)
{
    struct snapshot_writer *w = NULL;
    int rc = snapshot_writer_open(&w, &r->run->opt.staging, r->why);
    if (rc != 0) {
        return rc;
    }
    rc = receive_rows(r, w);
    if (rc == 0) {
        rc = snapshot_writer_finish(w);
        rc = rc == 0 ? 0 : fail(r, "cannot finish the staging directory", rc);
    }
    snapshot_writer_close(w);
    return rc != 0 ? rc : read_meta(r);
}

static void run_receive(void *arg)
{
    struct snapshot_receive *r = arg;
    int rc = receive(r);
    r->ok = rc == 0;
    r->no_space = rc == ERR_NOSPACE;
    uint8_t result = r->ok;
    struct buf b = {0};
    wire_encode(&b, WIRE_SNAPSHOT_RESULT, bytes_of(&result, 1));
    /* If it does not arrive, the sender tries again in vain. */
    (void)stream_io_send(&r->run->io, buf_bytes(&b));
    buf_close(&b);
    stream_io_end(&r->run->io);
    inbox_post(r->run->opt.done, &r->item);
}

struct snapshot_receive *
snapshot_receive_start(const struct snapshot_receive_options *opt,
                       struct channel *channel, struct bytes rest)
{
    struct snapshot_receive *r = mem_zalloc(1, sizeof *r);
    r->item.type = CLUSTER_RECEIVE_ENDED;
    r->node = opt->node;
    r->run = mem_zalloc(1, sizeof *r->run);
    r->run->opt = *opt;
    stream_io_init(&r->run->io, channel, STREAM_STALL_MS);
    buf_add(&r->run->io.in, rest.p, rest.len);
    r->run->thread = thread_try_start("snapshot-recv", run_receive, r);
    if (r->run->thread == NULL) {
        (void)snprintf(r->why, sizeof r->why, THREAD_START_ERROR);
        stream_io_end(&r->run->io);
        inbox_post(opt->done, &r->item);
    }
    return r;
}

void snapshot_receive_interrupt(struct snapshot_receive *r)
{
    stream_io_interrupt(&r->run->io);
}

void snapshot_receive_join(struct snapshot_receive *r)
{
    if (r->run->thread != NULL) {
        thread_join(r->run->thread);
        r->run->thread = NULL;
    }
}

void snapshot_receive_finish(struct snapshot_receive *r)
{
    snapshot_receive_join(r);
    stream_io_close(&r->run->io);
    buf_close(&r->meta);
    mem_free(r->run);
    mem_free(r);
}
