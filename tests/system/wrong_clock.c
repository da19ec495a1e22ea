/* Preloaded into a daemon of test_delayed.py: its wall clock, and no other, is
 * off by as many milliseconds as the file WRONG_CLOCK says (eight bytes, as
 * this machine writes them). The file is mapped: the clock jumps when it is
 * written. */
#include <fcntl.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static const volatile int64_t *wrong_ms;

static __attribute__((constructor)) void open_clock(void)
{
    const char *path = getenv("WRONG_CLOCK");
    int fd = path == NULL ? -1 : open(path, O_RDONLY | O_CLOEXEC);
    void *p = fd < 0
                  ? MAP_FAILED
                  : mmap(NULL, sizeof *wrong_ms, PROT_READ, MAP_SHARED, fd, 0);
    if (p == MAP_FAILED) {
        abort();
    }
    (void)close(fd); /* the mapping stays */
    wrong_ms = p;
}

static void add_ms(struct timespec *t, int64_t ms)
{
    ms += t->tv_nsec / 1000000;
    int64_t whole = ms / 1000 - (ms % 1000 < 0);
    t->tv_sec += whole;
    t->tv_nsec = (ms - whole * 1000) * 1000000 + t->tv_nsec % 1000000;
}

int clock_gettime(clockid_t id, struct timespec *out)
{
    int rc = (int)syscall(SYS_clock_gettime, id, out);
    if (rc == 0 && wrong_ms != NULL &&
        (id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE)) {
        add_ms(out, *wrong_ms);
    }
    return rc;
}

int gettimeofday(struct timeval *restrict out, void *restrict zone)
{
    struct timespec now;
    int rc = clock_gettime(CLOCK_REALTIME, &now);
    *out =
        (struct timeval){.tv_sec = now.tv_sec, .tv_usec = now.tv_nsec / 1000};
    return rc;
}

time_t time(time_t *out)
{
    struct timespec now = {0};
    (void)clock_gettime(CLOCK_REALTIME, &now); /* cannot fail */
    if (out != NULL) {
        *out = now.tv_sec;
    }
    return now.tv_sec;
}

/* The kernel compares a deadline with the real clock, so jemalloc's thread
 * would spin while the wall clock is behind. A condition variable does not
 * reveal its clock; the deadline is taken to belong to the nearer one. */
int pthread_cond_timedwait(pthread_cond_t *restrict cond,
                           pthread_mutex_t *restrict mutex,
                           const struct timespec *restrict deadline)
{
    struct timespec monotonic = {0};
    (void)clock_gettime(CLOCK_MONOTONIC, &monotonic); /* cannot fail */
    if (labs(deadline->tv_sec - monotonic.tv_sec) <
        labs(deadline->tv_sec - time(NULL))) {
        return pthread_cond_clockwait(cond, mutex, CLOCK_MONOTONIC, deadline);
    }
    struct timespec real = *deadline;
    add_ms(&real, wrong_ms != NULL ? -*wrong_ms : 0);
    return pthread_cond_clockwait(cond, mutex, CLOCK_REALTIME, &real);
}
