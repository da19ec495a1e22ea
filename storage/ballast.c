#include "storage/ballast.h"

#include "base/clock.h"
#include "base/mem.h"
#include "base/thread.h"
#include "storage/env.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <sys/stat.h>
#include <unistd.h>

#define RETRY_MS 60000u
/* Every checkpoint empties the log, so it needs no more. */
#define LOG_SHARE_MAX ((uint64_t)16 << 20)

struct ballast {
    char *directory, *path;
    struct thread *thread; /* of the last resize */
    _Atomic bool resizing;
    _Atomic uint64_t size;
    /* The helper thread's while `resizing`. */
    uint64_t wanted, retry_ms;
};

struct ballast *ballast_open(const char *directory)
{
    struct ballast *b = mem_zalloc(1, sizeof *b);
    b->directory = mem_strdup(directory);
    b->path = mem_printf("%s/" BALLAST_FILE, directory);
    struct stat st;
    if (stat(b->path, &st) == 0) {
        /* A copy of the directory may have made it sparse. */
        uint64_t allocated = (uint64_t)st.st_blocks * 512;
        uint64_t size = (uint64_t)st.st_size;
        b->size = allocated < size ? allocated : size;
    }
    return b;
}

static bool allocate(const char *path, uint64_t bytes)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0) {
        return false;
    }
    bool ok = ftruncate(fd, (off_t)bytes) == 0 &&
              fallocate(fd, 0, 0, (off_t)bytes) == 0;
    (void)close(fd); /* it holds no data */
    return ok;
}

static void resize(void *arg)
{
    struct ballast *b = arg;
    if (b->wanted > 0 && !allocate(b->path, b->wanted)) {
        b->retry_ms = clock_mono_ms() + RETRY_MS;
        b->wanted = 0;
    }
    if (b->wanted == 0) {
        (void)unlink(b->path); /* it may not exist */
    }
    b->size = b->wanted;
    b->resizing = false;
}

static void preallocate(const struct ballast *b, const char *store,
                        uint64_t bytes)
{
    char *path = mem_printf("%s/%s/" ENV_DATA_FILE, b->directory, store);
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    mem_free(path);
    if (fd >= 0) {
        (void)fallocate(fd, FALLOC_FL_KEEP_SIZE, lseek(fd, 0, SEEK_END),
                        (off_t)bytes);
        (void)close(fd); /* nothing was written to it */
    }
}

static void spend(void *arg)
{
    struct ballast *b = arg;
    uint64_t quarter = b->size / 4;
    (void)unlink(b->path); /* it may have been deleted */
    preallocate(b, "state", 2 * quarter);
    preallocate(b, "log", quarter < LOG_SHARE_MAX ? quarter : LOG_SHARE_MAX);
    b->size = 0;
    b->resizing = false;
}

static void join(struct ballast *b)
{
    if (b->thread != NULL) {
        thread_join(b->thread);
        b->thread = NULL;
    }
}

void ballast_resize(struct ballast *b, uint64_t bytes)
{
    if (b->resizing || bytes == b->size ||
        (bytes > 0 && clock_mono_ms() < b->retry_ms)) {
        return;
    }
    join(b);
    b->wanted = bytes;
    b->resizing = true;
    b->thread = thread_start("ballast", resize, b);
}

void ballast_spend(struct ballast *b)
{
    if (!b->resizing && b->size > 0) {
        join(b);
        b->resizing = true;
        b->thread = thread_start("ballast", spend, b);
    }
}

uint64_t ballast_size(const struct ballast *b)
{
    return b->size;
}

void ballast_close(struct ballast *b)
{
    if (b != NULL) {
        join(b);
        mem_free(b->path);
        mem_free(b->directory);
        mem_free(b);
    }
}
