/* A preloaded library that lets time pass for one process; see clock.py.
 *
 * The file that SHIFTED_CLOCK names holds a number of seconds (int64_t, host
 * byte order), which must never fall. It is added to the wall, monotonic and
 * boot clocks. CPU time and relative waits are unchanged. The file is mapped,
 * so all processes that share it see a change at the same moment. */
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static int kernel_gettime(clockid_t id, struct timespec *out)
{
    return (int)syscall(SYS_clock_gettime, id, out);
}

/* The allocator reads a clock before the constructor has run. */
static const _Atomic int64_t no_shift;
static const _Atomic int64_t *shift_s = &no_shift;
static int (*next_gettime)(clockid_t, struct timespec *) = kernel_gettime;
static int (*next_timedwait)(pthread_cond_t *, pthread_mutex_t *,
                             const struct timespec *);

static __attribute__((constructor)) void map_shift(void)
{
    const char *path = getenv("SHIFTED_CLOCK");
    int fd = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
    void *mapped = mmap(NULL, sizeof *shift_s, PROT_READ, MAP_SHARED, fd, 0);
    if (mapped == MAP_FAILED) {
        perror("cannot map the file that SHIFTED_CLOCK names");
        abort();
    }
    (void)close(fd);
    shift_s = mapped;
    *(void **)&next_gettime = dlsym(RTLD_NEXT, "clock_gettime");
    *(void **)&next_timedwait = dlsym(RTLD_NEXT, "pthread_cond_timedwait");
}

/* Negative ids are the CPU clocks of other threads and processes. */
static bool is_cpu_clock(clockid_t id)
{
    return id < 0 || id == CLOCK_PROCESS_CPUTIME_ID ||
           id == CLOCK_THREAD_CPUTIME_ID;
}

int clock_gettime(clockid_t clock_id, struct timespec *tp)
{
    int rc = next_gettime(clock_id, tp);
    if (rc == 0 && !is_cpu_clock(clock_id)) {
        tp->tv_sec += *shift_s;
    }
    return rc;
}

int gettimeofday(struct timeval *restrict tv, void *restrict tz)
{
    (void)tz;
    struct timespec now = {0};
    int rc = clock_gettime(CLOCK_REALTIME, &now);
    *tv = (struct timeval){.tv_sec = now.tv_sec, .tv_usec = now.tv_nsec / 1000};
    return rc;
}

time_t time(time_t *timer)
{
    struct timespec now = {0};
    (void)clock_gettime(CLOCK_REALTIME, &now);
    if (timer != NULL) {
        *timer = now.tv_sec;
    }
    return now.tv_sec;
}

/* The kernel compares this deadline with the real clock. */
int pthread_cond_timedwait(pthread_cond_t *restrict cond,
                           pthread_mutex_t *restrict mutex,
                           const struct timespec *restrict abstime)
{
    struct timespec deadline = *abstime;
    deadline.tv_sec -= *shift_s;
    return next_timedwait(cond, mutex, &deadline);
}
