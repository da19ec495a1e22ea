#include "cluster/snapshot/stream.h"

#include "base/error.h"
#include "base/mem.h"
#include "base/thread.h"
#include "cluster/common/types.h"
#include "cluster/common/message.h"
#include "cluster/core/core.h"
#include "cluster/snapshot/stream_io.h"
#include "storage/snapshot.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdio.h>

#define CHUNK_BYTES (WIRE_SNAPSHOT_MAX - 1u)

struct snapshot_stream_run {
    struct snapshot_stream_options opt;
    struct stream_io io;
    struct thread *thread;
    _Atomic uint64_t version;
};

static int fail(struct snapshot_stream *s, const char *what, int rc)
{
    (void)snprintf(s->why, sizeof s->why, "%s: %s", what, error_text(rc));
    return rc;
}

/* Sends the bytes of `b` in frames. */
static int send_chunks(struct snapshot_stream *s, struct bytes b)
{
    if (s->node == 0) {
        int rc = stream_io_send(&s->run->io, b);
        s->bytes += b.len;
        return rc == 0 ? 0 : fail(s, "send", rc);
    }
    while (b.len > 0) {
        size_t n = b.len < CHUNK_BYTES ? b.len : CHUNK_BYTES;
        struct buf frame = {0};
        wire_encode(&frame, WIRE_SNAPSHOT_DATA, bytes_of(b.p, n));
        int rc = stream_io_send(&s->run->io, buf_bytes(&frame));
        buf_close(&frame);
        if (rc != 0) {
            return fail(s, "send", rc);
        }
        s->bytes += n;
        b = bytes_of(b.p + n, b.len - n);
    }
    return 0;
}

/* The index of the checkpoint in the state's meta record. */
static uint64_t meta_index(struct bytes meta)
{
    struct reader r = reader_of(meta);
    struct bytes position = reader_blob(&r);
    return r.failed ? 0 : core_position_index(position);
}

static int read_failed(struct snapshot_stream *s, int rc)
{
    s->damaged = rc == ERR_CORRUPT;
    return fail(s, "cannot read the state", rc);
}

static int send_rows(struct snapshot_stream *s, struct snapshot_reader *reader)
{
    struct buf chunk = {0};
    int more = 1;
    int rc = 0;
    while (rc == 0 && more == 1) {
        buf_clear(&chunk);
        more = snapshot_reader_next(reader, &chunk, CHUNK_BYTES);
        rc =
            more < 0 ? read_failed(s, more) : send_chunks(s, buf_bytes(&chunk));
    }
    buf_close(&chunk);
    return rc;
}

static int send_state(struct snapshot_stream *s)
{
    struct snapshot_reader *reader = NULL;
    int rc = snapshot_reader_open(&reader, s->run->opt.state);
    if (rc != 0) {
        return fail(s, "cannot open the state", rc);
    }
    s->run->version = snapshot_reader_version(reader);
    s->index = meta_index(snapshot_reader_meta(reader));
    rc = s->index < s->run->opt.at_least
             ? fail(s, "the checkpoint is too old", ERR_INVALID)
             : send_rows(s, reader);
    snapshot_reader_close(reader);
    s->run->version = 0;
    return rc;
}

static int await_result(struct snapshot_stream *s)
{
    struct stream_io *io = &s->run->io;
    struct buf end = {0};
    wire_encode(&end, WIRE_SNAPSHOT_END, (struct bytes){0});
    int rc = stream_io_send(io, buf_bytes(&end));
    buf_close(&end);
    struct wire_frame f = {0};
    size_t used = 0;
    io->timeout_ms = STREAM_RESULT_MS;
    rc = rc != 0 ? rc : stream_io_frame(io, WIRE_HELLO_MAX, &f, &used);
    if (rc != 0) {
        return fail(s, "no confirmation from the receiver", rc);
    }
    if (f.kind != WIRE_SNAPSHOT_RESULT || f.body.len != 1 || f.body.p[0] != 1) {
        return fail(s, "the receiver refused", ERR_DENIED);
    }
    return 0;
}

static void run_stream(void *arg)
{
    struct snapshot_stream *s = arg;
    int rc = send_state(s);
    rc = rc != 0 || s->node == 0 ? rc : await_result(s);
    s->ok = rc == 0;
    stream_io_end(&s->run->io);
    inbox_post(s->run->opt.done, &s->item);
}

struct snapshot_stream *
snapshot_stream_start(const struct snapshot_stream_options *opt)
{
    struct snapshot_stream *s = mem_zalloc(1, sizeof *s);
    s->item.type = CLUSTER_STREAM_ENDED;
    s->node = opt->node;
    s->run = mem_zalloc(1, sizeof *s->run);
    s->run->opt = *opt;
    stream_io_init(&s->run->io, &s->run->opt.channel, STREAM_STALL_MS);
    buf_add(&s->run->io.in, opt->rest.p, opt->rest.len);
    s->run->thread = thread_try_start("snapshot-send", run_stream, s);
    if (s->run->thread == NULL) {
        (void)snprintf(s->why, sizeof s->why, THREAD_START_ERROR);
        stream_io_end(&s->run->io);
        inbox_post(opt->done, &s->item);
    }
    return s;
}

uint64_t snapshot_stream_version(const struct snapshot_stream *s)
{
    return s->run->version;
}

void snapshot_stream_interrupt(struct snapshot_stream *s)
{
    stream_io_interrupt(&s->run->io);
}

void snapshot_stream_join(struct snapshot_stream *s)
{
    if (s->run->thread != NULL) {
        thread_join(s->run->thread);
        s->run->thread = NULL;
    }
}

void snapshot_stream_finish(struct snapshot_stream *s)
{
    snapshot_stream_join(s);
    stream_io_close(&s->run->io);
    mem_free(s->run);
    mem_free(s);
}
