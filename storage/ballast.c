#include "storage/ballast.h"

#include "base/clock.h"
#include "base/inbox.h"
#include "base/mem.h"
#include "base/os/descriptors.h"
#include "base/saturating.h"
#include "base/thread.h"
#include "storage/dir.h"
#include "storage/env.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <sys/stat.h>
#include <unistd.h>

#define RETRY_MS 10000u

struct headroom {
    char *path;
    ino_t inode;  /* a snapshot replaces the file */
    uint64_t end; /* blocks are allocated up to this offset */
};

struct ballast {
    char *path;
    /* Started at once: later, there may be no memory for a thread. */
    struct thread *thread;
    struct inbox *jobs;
    struct inbox_item resize, stop;
    bool stopping; /* the thread's */
    _Atomic bool resizing;
    _Atomic uint64_t size;
    /* The helper thread's while `resizing`. */
    struct ballast_plan plan;
    struct headroom log, state;
    uint64_t retry_ms;
};

static bool allocate(const char *path, uint64_t bytes)
{
    int fd = descriptors_open(path, O_WRONLY | O_CREAT | O_NOFOLLOW);
    if (fd < 0) {
        return false;
    }
    bool ok = ftruncate(fd, (off_t)bytes) == 0 &&
              fallocate(fd, 0, 0, (off_t)bytes) == 0;
    (void)close(fd); /* it holds no data */
    return ok;
}

static bool is_short(const struct headroom *h, uint64_t bytes)
{
    struct stat st;
    return bytes > 0 && stat(h->path, &st) == 0 &&
           (st.st_ino != h->inode ||
            h->end < (uint64_t)st.st_size + bytes / 4 * 3);
}

static bool renew(struct headroom *h, uint64_t bytes)
{
    if (!is_short(h, bytes)) {
        return true;
    }
    int fd = descriptors_open(h->path, O_WRONLY);
    if (fd < 0) {
        return false;
    }
    struct stat st;
    bool ok = fstat(fd, &st) == 0 &&
              fallocate(fd, FALLOC_FL_KEEP_SIZE, st.st_size, (off_t)bytes) == 0;
    (void)close(fd); /* nothing was written to it */
    if (ok) {
        h->inode = st.st_ino;
        h->end = (uint64_t)st.st_size + bytes;
    }
    return ok;
}

/* In the order of need: without the log, no consumer can acknowledge. */
static void resize(struct ballast *b)
{
    uint64_t size = b->plan.file;
    if (size == 0) {
        (void)unlink(b->path); /* it may not exist */
        b->size = 0;
    }
    bool ok = renew(&b->log, b->plan.log_headroom);
    ok &= renew(&b->state, b->plan.state_headroom);
    if (size > 0 && size != b->size && !allocate(b->path, size)) {
        (void)unlink(b->path);
        size = 0;
        ok = false;
    }
    b->retry_ms = ok ? 0 : clock_mono_ms() + RETRY_MS;
    b->size = size;
    b->resizing = false;
}

static void on_job(void *ctx, struct inbox_item *item)
{
    struct ballast *b = ctx;
    if (item == &b->stop) {
        b->stopping = true;
    } else {
        resize(b);
    }
}

static void run(void *arg)
{
    struct ballast *b = arg;
    while (!b->stopping) {
        (void)inbox_wait(b->jobs, -1);
    }
}

static uint64_t allocated_bytes(const struct stat *st)
{
    return (uint64_t)st->st_blocks * 512;
}

struct ballast *ballast_open(const char *directory)
{
    struct ballast *b = mem_zalloc(1, sizeof *b);
    b->log.path = mem_printf("%s/log/" ENV_DATA_FILE, directory);
    b->state.path = mem_printf("%s/state/" ENV_DATA_FILE, directory);
    b->path = mem_printf("%s/" BALLAST_FILE, directory);
    struct stat st;
    if (stat(b->path, &st) == 0) {
        /* A copy of the directory may have made it sparse. */
        b->size = min_u64(allocated_bytes(&st), (uint64_t)st.st_size);
    }
    b->jobs = inbox_create(NULL, on_job, b);
    b->thread = thread_start("ballast", run, b);
    return b;
}

static bool has_work(const struct ballast *b, struct ballast_plan plan)
{
    if (plan.file < b->size) {
        return true;
    }
    return clock_mono_ms() >= b->retry_ms &&
           (plan.file > b->size || is_short(&b->log, plan.log_headroom) ||
            is_short(&b->state, plan.state_headroom));
}

void ballast_resize(struct ballast *b, struct ballast_plan plan)
{
    if (b->resizing || !has_work(b, plan)) {
        return;
    }
    b->plan = plan;
    b->resizing = true;
    inbox_post(b->jobs, &b->resize);
}

/* Truncating a store that is open could cut off what is being written. */
static void release_headroom(const char *directory, const char *name)
{
    char *store = mem_printf("%s/%s", directory, name);
    char *path = mem_printf("%s/" ENV_DATA_FILE, store);
    struct stat st;
    if (!dir_is_locked(store) && stat(path, &st) == 0) {
        (void)!truncate(path, st.st_size);
    }
    mem_free(path);
    mem_free(store);
}

void ballast_release(const char *directory)
{
    char *path = mem_printf("%s/" BALLAST_FILE, directory);
    (void)unlink(path); /* it may not exist */
    mem_free(path);
    release_headroom(directory, "log");
    release_headroom(directory, "state");
}

uint64_t ballast_size(const struct ballast *b)
{
    struct stat st;
    return b->resizing && stat(b->path, &st) == 0
               ? max_u64(allocated_bytes(&st), b->size)
               : b->size;
}

void ballast_close(struct ballast *b)
{
    if (b != NULL) {
        inbox_post(b->jobs, &b->stop);
        thread_join(b->thread);
        inbox_destroy(b->jobs);
        mem_free(b->path);
        mem_free(b->log.path);
        mem_free(b->state.path);
        mem_free(b);
    }
}
