#include "base/sched/background.h"

#include "base/clock.h"
#include "base/saturating.h"
#include "base/thread.h"

#include <assert.h>
#include <pthread.h>
#include <sched.h>
#include <stdbool.h>
#include <sys/syscall.h>
#include <unistd.h>

#define NS_PER_SECOND UINT64_C(1000000000)

/* Longer than the kernel's default, which is at most 3 ms. Since Linux 6.12, a
 * waking thread preempts one that has a longer time slice. Older kernels ignore
 * the value. */
#define TIME_SLICE_NS UINT64_C(4000000)

/* struct sched_attr of sched_setattr(2), which glibc 2.36 does not declare. */
struct scheduling {
    uint32_t size;
    uint32_t policy;
    uint64_t flags;
    int32_t nice;
    uint32_t priority;
    uint64_t runtime_ns;
    uint64_t deadline_ns;
    uint64_t period_ns;
};

static struct {
    pthread_mutex_t lock;
    struct list threads;
    uint64_t closed_cpu_ns; /* of the threads that have left the list */
} registry = {.lock = PTHREAD_MUTEX_INITIALIZER,
              .threads = {&registry.threads, &registry.threads}};

static void registry_lock(void)
{
    int rc = pthread_mutex_lock(&registry.lock);
    assert(rc == 0);
}

static void registry_unlock(void)
{
    int rc = pthread_mutex_unlock(&registry.lock);
    assert(rc == 0);
}

static uint64_t cpu_time_ns(clockid_t clock)
{
    struct timespec t;
    int rc = clock_gettime(clock, &t);
    assert(rc == 0);
    return (uint64_t)t.tv_sec * NS_PER_SECOND + (uint64_t)t.tv_nsec;
}

static uint64_t foreground_cpu_ns(void)
{
    registry_lock();
    uint64_t background_ns = registry.closed_cpu_ns;
    LIST_FOREACH_LINK (it, &registry.threads) {
        const struct background *b = container_of(it, struct background, link);
        background_ns += cpu_time_ns(b->cpu_clock);
    }
    registry_unlock();
    /* The clocks are not read at one instant. */
    return saturating_sub(cpu_time_ns(CLOCK_PROCESS_CPUTIME_ID), background_ns);
}

static struct background_times read_times(const struct background *b)
{
    return (struct background_times){.elapsed_ns = clock_mono_ns(),
                                     .in_jobs_ns = b->in_jobs_ns,
                                     .cpu_ns = cpu_time_ns(b->cpu_clock),
                                     .foreground_ns = foreground_cpu_ns()};
}

/* A SCHED_BATCH thread does not preempt the thread that hands it a job. This
 * only improves latency, so a sandbox may refuse it. The nice value stays, and
 * so does a policy that the operator has chosen. */
static void allow_preemption(void)
{
    struct scheduling s = {0};
    if (syscall(SYS_sched_getattr, 0, &s, sizeof s, 0) == 0 &&
        (s.policy == SCHED_OTHER || s.policy == SCHED_BATCH)) {
        s.policy = SCHED_BATCH;
        s.runtime_ns = TIME_SLICE_NS;
        (void)syscall(SYS_sched_setattr, 0, &s, 0);
    }
}

void background_init(struct background *b)
{
    *b = (struct background){.owner = thread_self()};
    int rc = pthread_getcpuclockid(pthread_self(), &b->cpu_clock);
    assert(rc == 0);
    registry_lock();
    list_push_back(&registry.threads, &b->link);
    registry_unlock();
    allow_preemption();
    b->window_start = read_times(b);
}

void background_begin_job(struct background *b)
{
    thread_assert_owner(b->owner);
    assert(b->job_start_ns == 0);
    b->job_start_ns = clock_mono_ns();
}

/* Two threads that both want a whole CPU get equal parts of it. The margin
 * covers the scheduler's granularity. */
static bool is_comparable(uint64_t time_ns, uint64_t own_cpu_ns)
{
    return time_ns >= own_cpu_ns - own_cpu_ns / 3;
}

uint64_t background_pause_ns(const struct background_times *window)
{
    /* Without a wait, the foreground had all the CPU time that it wanted. If
     * the foreground used little, a pause would only help other processes or
     * leave the CPU idle. */
    uint64_t waited_ns = saturating_sub(window->in_jobs_ns, window->cpu_ns);
    if (!is_comparable(waited_ns, window->cpu_ns) ||
        !is_comparable(window->foreground_ns, window->cpu_ns)) {
        return 0;
    }
    uint64_t pause_ns =
        saturating_sub(window->cpu_ns * BACKGROUND_SHARE, window->elapsed_ns);
    return pause_ns < BACKGROUND_PAUSE_MAX_NS ? pause_ns
                                              : BACKGROUND_PAUSE_MAX_NS;
}

void background_end_job(struct background *b)
{
    thread_assert_owner(b->owner);
    assert(b->job_start_ns != 0);
    b->in_jobs_ns += clock_mono_ns() - b->job_start_ns;
    b->job_start_ns = 0;

    const struct background_times *start = &b->window_start;
    if (cpu_time_ns(b->cpu_clock) - start->cpu_ns < BACKGROUND_WINDOW_NS) {
        return;
    }
    struct background_times now = read_times(b);
    struct background_times window = {
        .elapsed_ns = now.elapsed_ns - start->elapsed_ns,
        .in_jobs_ns = now.in_jobs_ns - start->in_jobs_ns,
        .cpu_ns = now.cpu_ns - start->cpu_ns,
        .foreground_ns =
            saturating_sub(now.foreground_ns, start->foreground_ns)};
    uint64_t pause_ns = background_pause_ns(&window);
    if (pause_ns > 0) {
        static_assert(BACKGROUND_PAUSE_MAX_NS < NS_PER_SECOND, "fits tv_nsec");
        struct timespec pause = {.tv_nsec = (long)pause_ns};
        (void)nanosleep(&pause, NULL); /* threads block all signals */
        now = read_times(b);
    }
    b->window_start = now;
}

void background_close(struct background *b)
{
    thread_assert_owner(b->owner);
    assert(b->job_start_ns == 0);
    registry_lock();
    list_remove(&b->link);
    registry.closed_cpu_ns += cpu_time_ns(b->cpu_clock);
    registry_unlock();
}
