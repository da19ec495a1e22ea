#include "base/sched/cpu_usage.h"

#include "base/saturating.h"

#include <assert.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

void cpu_meter_open(struct cpu_meter *m)
{
    *m = (struct cpu_meter){
        .fd = open("/proc/thread-self/schedstat", O_RDONLY | O_CLOEXEC)};
}

static uint64_t cpu_time_us(clockid_t clock)
{
    struct timespec t;
    int rc = clock_gettime(clock, &t);
    assert(rc == 0);
    return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

/* The file has "RUNNING_NS QUEUED_NS TIME_SLICES". 0 if it cannot be read. */
static uint64_t read_queued_us(int fd)
{
    char text[80] = {0};
    if (fd < 0 || pread(fd, text, sizeof text - 1, 0) <= 0) {
        return 0;
    }
    const char *second = strchr(text, ' ');
    return second == NULL ? 0 : strtoull(second, NULL, 10) / 1000;
}

struct cpu_usage cpu_meter_read(struct cpu_meter *m)
{
    m->queued_us = max_u64(m->queued_us, read_queued_us(m->fd));
    return (struct cpu_usage){.thread_us = cpu_time_us(CLOCK_THREAD_CPUTIME_ID),
                              .queued_us = m->queued_us,
                              .process_us =
                                  cpu_time_us(CLOCK_PROCESS_CPUTIME_ID)};
}

void cpu_meter_close(struct cpu_meter *m)
{
    if (m->fd >= 0) {
        (void)close(m->fd);
    }
    m->fd = -1;
}
