#include "storage/ballast.h"

#include "base/clock.h"
#include "base/inbox.h"
#include "base/mem.h"
#include "base/os/descriptors.h"
#include "base/saturating.h"
#include "base/thread.h"
#include "storage/dir.h"
#include "storage/env.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <sys/stat.h>
#include <unistd.h>

#define RETRY_MS 10000u
/* Another program can win at most this much when blocks change their file. */
#define STEP_BYTES (UINT64_C(1) << 20)

struct headroom {
    char *path;
    ino_t inode;     /* a snapshot replaces the file */
    uint64_t end;    /* blocks are allocated up to this offset */
    blkcnt_t blocks; /* of the file at that time; env_trim() lowers them */
};

struct ballast {
    char *path;
    /* Started at once: later, there may be no memory for a thread. */
    struct thread *thread;
    struct inbox *jobs;
    struct inbox_item resize, stop;
    bool stopping; /* the thread's */
    _Atomic bool resizing;
    /* The helper thread's while `resizing`. */
    struct ballast_plan plan;
    struct headroom log, state;
    uint64_t file_retry_ms, headroom_retry_ms;
};

/* A copy of the directory may have made the file sparse, and fallocate(2) on
 * ZFS succeeds without reserving a block. */
uint64_t ballast_size(const struct ballast *b)
{
    struct stat st;
    return stat(b->path, &st) == 0
               ? min_u64((uint64_t)st.st_blocks * 512, (uint64_t)st.st_size)
               : 0;
}

static void shrink(const struct ballast *b, uint64_t bytes)
{
    if (bytes == 0 || truncate(b->path, (off_t)bytes) != 0) {
        (void)unlink(b->path); /* it may not exist */
    }
}

/* A failure leaves the file as large as it was. */
static bool grow(const struct ballast *b, uint64_t bytes)
{
    uint64_t before = ballast_size(b);
    int fd = descriptors_open(b->path, O_WRONLY | O_CREAT | O_NOFOLLOW);
    if (fd < 0) {
        return false;
    }
    bool ok = ftruncate(fd, (off_t)bytes) == 0 &&
              fallocate(fd, 0, 0, (off_t)bytes) == 0 &&
              ballast_size(b) >= bytes;
    (void)close(fd); /* it holds no data */
    if (!ok) {
        shrink(b, before);
    }
    return ok;
}

static bool is_intact(const struct headroom *h, const struct stat *st)
{
    return st->st_ino == h->inode && st->st_blocks >= h->blocks;
}

static bool is_short(const struct headroom *h, uint64_t bytes)
{
    struct stat st;
    return bytes > 0 && stat(h->path, &st) == 0 &&
           (!is_intact(h, &st) ||
            h->end < (uint64_t)st.st_size + bytes / 4 * 3);
}

static bool allocate(struct headroom *h, int fd, uint64_t end)
{
    bool ok = fallocate(fd, FALLOC_FL_KEEP_SIZE, (off_t)h->end,
                        (off_t)(end - h->end)) == 0;
    h->end = ok ? end : h->end;
    return ok;
}

/* On a full disk, the blocks come from the ballast file, one step at a time. */
static bool allocate_from_file(const struct ballast *b, struct headroom *h,
                               int fd, uint64_t end)
{
    while (h->end < end) {
        if (allocate(h, fd, min_u64(h->end + STEP_BYTES, end))) {
            continue;
        }
        uint64_t size = errno == ENOSPC ? ballast_size(b) : 0;
        if (size == 0) {
            return false;
        }
        shrink(b, saturating_sub(size, STEP_BYTES));
    }
    return true;
}

static bool renew(const struct ballast *b, struct headroom *h, uint64_t bytes)
{
    if (!is_short(h, bytes)) {
        return true;
    }
    int fd = descriptors_open(h->path, O_WRONLY);
    if (fd < 0) {
        return false;
    }
    struct stat st;
    bool ok = fstat(fd, &st) == 0;
    if (ok) {
        uint64_t size = (uint64_t)st.st_size;
        h->end = is_intact(h, &st) ? max_u64(h->end, size) : size;
        h->inode = st.st_ino;
        ok = h->end >= size + bytes || allocate(h, fd, size + bytes) ||
             allocate_from_file(b, h, fd, size + bytes);
        h->blocks = fstat(fd, &st) == 0 ? st.st_blocks : 0;
    }
    (void)close(fd); /* nothing was written to it */
    return ok;
}

static uint64_t retry_ms_after(bool ok)
{
    return ok ? 0 : clock_mono_ms() + RETRY_MS;
}

static bool may_grow(const struct ballast *b, uint64_t bytes)
{
    return bytes > ballast_size(b) && clock_mono_ms() >= b->file_retry_ms;
}

/* In the order of need: without the log, no consumer can acknowledge. */
static void resize(struct ballast *b)
{
    bool grows = may_grow(b, b->plan.file);
    if (b->plan.file < ballast_size(b)) {
        shrink(b, b->plan.file);
    }
    bool ok = renew(b, &b->log, b->plan.log_headroom);
    ok &= renew(b, &b->state, b->plan.state_headroom);
    b->headroom_retry_ms = retry_ms_after(ok);
    if (grows) {
        b->file_retry_ms = retry_ms_after(grow(b, b->plan.file));
    }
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

struct ballast *ballast_open(const char *directory)
{
    struct ballast *b = mem_zalloc(1, sizeof *b);
    b->log.path = mem_printf("%s/log/" ENV_DATA_FILE, directory);
    b->state.path = mem_printf("%s/state/" ENV_DATA_FILE, directory);
    b->path = mem_printf("%s/" BALLAST_FILE, directory);
    b->jobs = inbox_create(NULL, on_job, b);
    b->thread = thread_start("ballast", run, b);
    return b;
}

static bool has_work(const struct ballast *b, struct ballast_plan plan)
{
    return plan.file < ballast_size(b) || may_grow(b, plan.file) ||
           (clock_mono_ms() >= b->headroom_retry_ms &&
            (is_short(&b->log, plan.log_headroom) ||
             is_short(&b->state, plan.state_headroom)));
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
