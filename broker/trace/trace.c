#include "broker/trace/trace.h"

#include "base/mem.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

struct trace *trace_create(enum trace_subject by, struct bytes subject,
                           enum trace_payload payload, const char *dir)
{
    static _Atomic uint32_t serials;
    char *path = mem_printf("%s/trace-XXXXXX", dir);
    int fd = mkostemp(path, O_APPEND | O_CLOEXEC);
    if (fd >= 0) {
        (void)unlink(path);
    }
    mem_free(path);
    if (fd < 0) {
        return NULL;
    }
    struct trace *t = mem_zalloc(1, sizeof *t);
    t->by = by;
    t->payload = payload;
    t->serial = atomic_fetch_add_explicit(&serials, 1, memory_order_relaxed);
    t->fd = fd;
    atomic_init(&t->refs, 1);
    buf_add(&t->subject, subject.p, subject.len);
    return t;
}

struct trace *trace_ref(struct trace *t)
{
    atomic_fetch_add_explicit(&t->refs, 1, memory_order_relaxed);
    return t;
}

void trace_unref(struct trace *t)
{
    if (atomic_fetch_sub_explicit(&t->refs, 1, memory_order_acq_rel) == 1) {
        (void)close(t->fd);
        buf_close(&t->subject);
        mem_free(t);
    }
}

void trace_write(struct trace *t, struct bytes lines)
{
    uint64_t before =
        atomic_fetch_add_explicit(&t->size, lines.len, memory_order_relaxed);
    if (before + lines.len <= TRACE_BYTES_MAX) {
        /* A full disk costs a trace its lines, nothing else. */
        ssize_t written = write(t->fd, lines.p, lines.len);
        (void)written;
    }
}

uint64_t trace_size(const struct trace *t)
{
    off_t size = lseek(t->fd, 0, SEEK_END);
    return size < 0 ? 0 : (uint64_t)size;
}

bool trace_is_truncated(const struct trace *t)
{
    return atomic_load_explicit(&t->size, memory_order_relaxed) >
           TRACE_BYTES_MAX;
}

void trace_read(const struct trace *t, uint64_t position, size_t max,
                struct buf *out)
{
    ssize_t n = pread(t->fd, buf_reserve(out, max), max, (off_t)position);
    out->len += n < 0 ? 0 : (size_t)n;
}
