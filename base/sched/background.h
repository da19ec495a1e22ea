/* The scheduling rule for threads whose work an unauthenticated client can
 * cause: TLS handshakes, peer handshakes and password checks.
 *
 * A background thread has the normal scheduling weight, so other processes on
 * the host cannot starve it. It gives way to the other threads of this process,
 * the foreground: they preempt it when they wake up, and while they compete
 * with it for a CPU, it pauses between jobs and uses 1 / BACKGROUND_SHARE of
 * that CPU. A lower priority would give way to every process, and an
 * unprivileged thread cannot raise its priority again.
 *
 * Owner: the background thread itself. No function fails. */
#ifndef BASE_SCHED_BACKGROUND_H
#define BASE_SCHED_BACKGROUND_H

#include "base/list.h"

#include <stdint.h>
#include <time.h>

#define BACKGROUND_SHARE 8u
/* The thread considers a pause whenever it has used this much CPU time. */
#define BACKGROUND_WINDOW_NS UINT64_C(20000000)
/* Bounds the delay that one very long job causes for the next. */
#define BACKGROUND_PAUSE_MAX_NS UINT64_C(500000000)

/* Times of one thread, since its start or within one window. */
struct background_times {
    uint64_t elapsed_ns;    /* wall-clock time */
    uint64_t in_jobs_ns;    /* wall-clock time spent in jobs */
    uint64_t cpu_ns;        /* CPU time of this thread */
    uint64_t foreground_ns; /* CPU time of all foreground threads */
};

struct background {
    struct list link; /* in the list of all background threads */
    clockid_t cpu_clock;
    unsigned owner;
    uint64_t job_start_ns; /* 0 between jobs */
    uint64_t in_jobs_ns;
    struct background_times window_start;
};

/* Makes the calling thread a background thread. */
void background_init(struct background *b);

/* These enclose each job. The end may sleep for up to BACKGROUND_PAUSE_MAX_NS,
 * so pass on the job's result and release all locks first. */
void background_begin_job(struct background *b);
void background_end_job(struct background *b);

/* Must be called before the thread ends. */
void background_close(struct background *b);

/* How long a thread pauses after a window with these times. Pure. */
uint64_t background_pause_ns(const struct background_times *window);

#endif
