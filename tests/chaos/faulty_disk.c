/* Preloaded into the daemons of a fault run: what is written to files fails, or
 * takes long, as the file FAULTY_DISK says. It holds up to three 32-bit numbers
 * in this machine's byte order: errno or 0; milliseconds for each sync, or -1
 * to hang until that changes; and bytes per second, or 0 for no limit. The file
 * is mapped: the disk changes when it is written.
 *
 * The optional file FAULTY_DISK_LOG_TIME holds a 64-bit counter. It gets the
 * nanoseconds that the real disk takes to write and sync the Raft log.
 *
 * With FAULTY_DISK_DSYNC, a write to an O_DSYNC file counts as a sync. LMDB
 * ends each commit with one.
 *
 * With FAULTY_DISK_FALLOCATE, fallocate() takes its blocks at once, and returns
 * a second later. With FAULTY_DISK_NO_RESERVE, it succeeds and takes no block,
 * as on ZFS.
 *
 * The optional directory FAULTY_DISK_UNDO gets an undo log for each journal
 * file, under that file's name. It has the bytes that were overwritten since
 * the last sync, so that tests/testlib/disks.py can simulate a power cut. */
#include "storage/journal_set.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

struct disk {
    int32_t error, delay_ms, bytes_per_s;
};
static const volatile struct disk *disk;
static _Atomic int64_t *log_time_ns;
static int delays_dsync, delays_fallocate, reserves_nothing;
static const char *undo_directory;

static void *map_file(const char *path, size_t size)
{
    int fd = path == NULL ? -1 : open(path, O_RDWR | O_CLOEXEC);
    void *p = fd < 0
                  ? MAP_FAILED
                  : mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (p == MAP_FAILED) {
        abort();
    }
    (void)close(fd); /* the mapping stays */
    return p;
}

static __attribute__((constructor)) void open_disk(void)
{
    disk = map_file(getenv("FAULTY_DISK"), sizeof *disk);
    delays_dsync = getenv("FAULTY_DISK_DSYNC") != NULL;
    delays_fallocate = getenv("FAULTY_DISK_FALLOCATE") != NULL;
    reserves_nothing = getenv("FAULTY_DISK_NO_RESERVE") != NULL;
    const char *path = getenv("FAULTY_DISK_LOG_TIME");
    if (path != NULL) {
        log_time_ns = map_file(path, sizeof *log_time_ns);
    }
}

/* Does this call fail? */
static int fails(int fd)
{
    struct stat st;
    if (disk->error == 0 || fstat(fd, &st) != 0 || !S_ISREG(st.st_mode)) {
        return 0;
    }
    errno = disk->error;
    return 1;
}

/* When the disk will have stored all that was written so far. */
static _Atomic int64_t idle_at_ns;

static int64_t now_ns(void)
{
    struct timespec t;
    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * INT64_C(1000000000) + t.tv_nsec;
}

#define PATH_BYTES    1024
#define LOG_DIRECTORY "/data/log/"

/* The file's name, within `path`, if it belongs to the log; otherwise NULL. */
static const char *log_file_name(int fd, char path[PATH_BYTES])
{
    char link[32];
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t len = readlink(link, path, PATH_BYTES - 1);
    path[len > 0 ? len : 0] = '\0';
    const char *directory = strstr(path, LOG_DIRECTORY);
    return directory == NULL ? NULL : directory + strlen(LOG_DIRECTORY);
}

/* Counts the time of a real call that began at `start_ns`, if the file belongs
 * to the log. Returns the call's result. */
static ssize_t count_time(int fd, int64_t start_ns, ssize_t result)
{
    if (log_time_ns != NULL && result >= 0) {
        int64_t took_ns = now_ns() - start_ns;
        char path[PATH_BYTES];
        if (log_file_name(fd, path) != NULL) {
            *log_time_ns += took_ns;
        }
    }
    return result;
}

/* Charges a write to the rate limit, and returns its result. */
static ssize_t charge(int fd, ssize_t bytes)
{
    int32_t rate = disk->bytes_per_s;
    struct stat st;
    if (rate > 0 && bytes > 0 && fstat(fd, &st) == 0 && S_ISREG(st.st_mode)) {
        int64_t cost_ns = bytes * INT64_C(1000000000) / rate;
        int64_t now = now_ns();
        int64_t seen = idle_at_ns;
        while (!atomic_compare_exchange_weak(
            &idle_at_ns, &seen, (seen > now ? seen : now) + cost_ns)) {
        }
    }
    return bytes;
}

static void wait_for_disk(void)
{
    const struct timespec slice = {.tv_nsec = 5000000};
    int64_t stored_at_ns = idle_at_ns;
    int32_t ms = disk->delay_ms;
    while (ms < 0 || (disk->bytes_per_s > 0 && now_ns() < stored_at_ns)) {
        (void)nanosleep(&slice, NULL);
        ms = disk->delay_ms;
    }
    if (ms == 0) {
        return; /* to sleep for nothing costs two changes of threads */
    }
    struct timespec pause = {.tv_sec = ms / 1000,
                             .tv_nsec = ms % 1000 * 1000000L};
    (void)nanosleep(&pause, NULL);
}

/* The function of the C library that `name` hides. */
#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

/* ---- undo logs. They are opened at the start and their buffers are static,
 * because other faults leave the node without descriptors or memory. */

static struct undo_log {
    _Alignas(4096) char old[JOURNAL_FRAME_MAX]; /* aligned for direct I/O */
    int fd;
} undo_logs[JOURNAL_SET_MAX];
static const char *const journal_names[JOURNAL_SET_MAX] = {JOURNAL_FILE,
                                                           JOURNAL_SECOND_FILE};

/* The writes of an earlier process count as synced. */
static __attribute__((constructor)) void open_undo_logs(void)
{
    undo_directory = getenv("FAULTY_DISK_UNDO");
    for (size_t i = 0; undo_directory != NULL && i < JOURNAL_SET_MAX; i++) {
        char path[PATH_BYTES];
        (void)snprintf(path, sizeof path, "%s/%s", undo_directory,
                       journal_names[i]);
        undo_logs[i].fd = open(
            path, O_WRONLY | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC, 0600);
        if (undo_logs[i].fd < 0) {
            abort();
        }
    }
}

/* NULL if the file has none. */
static struct undo_log *undo_log_of(int fd)
{
    char path[PATH_BYTES];
    const char *name = undo_directory == NULL ? NULL : log_file_name(fd, path);
    for (size_t i = 0; name != NULL && i < JOURNAL_SET_MAX; i++) {
        if (strcmp(name, journal_names[i]) == 0) {
            return &undo_logs[i];
        }
    }
    return NULL;
}

/* A record is the offset and the length, 64 bits each, and the old bytes. */
static void record_overwrite(int fd, size_t len, off_t at)
{
    struct undo_log *undo = undo_log_of(fd);
    if (undo == NULL) {
        return;
    }
    if (len > sizeof undo->old) {
        abort();
    }
    ssize_t n = pread(fd, undo->old, len, at);
    int64_t header[] = {at, n};
    struct iovec record[] = {{header, sizeof header}, {undo->old, (size_t)n}};
    if (n > 0 &&
        REAL(writev)(undo->fd, record, 2) != (ssize_t)sizeof header + n) {
        abort();
    }
}

/* ---- the calls */

static int sync_with(int (*real_sync)(int), int fd)
{
    wait_for_disk();
    int64_t start_ns = now_ns();
    if (fails(fd) || real_sync(fd) != 0) {
        return -1;
    }
    const struct undo_log *undo = undo_log_of(fd);
    if (undo != NULL && ftruncate(undo->fd, 0) != 0) {
        abort();
    }
    return (int)count_time(fd, start_ns, 0);
}

int fsync(int fd)
{
    return sync_with(REAL(fsync), fd);
}

int fdatasync(int fd)
{
    return sync_with(REAL(fdatasync), fd);
}

int msync(void *p, size_t len, int flags)
{
    wait_for_disk();
    if (disk->error != 0) {
        errno = disk->error;
        return -1;
    }
    return REAL(msync)(p, len, flags);
}

int fallocate(int fd, int mode, off_t at, off_t len)
{
    struct stat st;
    if (reserves_nothing && fstat(fd, &st) == 0) {
        return mode == 0 && st.st_size < at + len ? ftruncate(fd, at + len) : 0;
    }
    int result = REAL(fallocate)(fd, mode, at, len);
    if (delays_fallocate && result == 0) {
        (void)sleep(1);
    }
    return result;
}

ssize_t pwrite(int fd, const void *p, size_t len, off_t at)
{
    if (delays_dsync && (fcntl(fd, F_GETFL) & O_DSYNC) != 0) {
        wait_for_disk();
    }
    int64_t start_ns = now_ns();
    record_overwrite(fd, len, at);
    ssize_t n = fails(fd) ? -1 : REAL(pwrite)(fd, p, len, at);
    return charge(fd, count_time(fd, start_ns, n));
}

ssize_t pwritev(int fd, const struct iovec *v, int n, off_t at)
{
    int64_t start_ns = now_ns();
    ssize_t written = fails(fd) ? -1 : REAL(pwritev)(fd, v, n, at);
    return charge(fd, count_time(fd, start_ns, written));
}

ssize_t writev(int fd, const struct iovec *v, int n)
{
    return fails(fd) ? -1 : charge(fd, REAL(writev)(fd, v, n));
}
