/* How much CPU time a thread has used and has waited for. Owner: that thread.
 */
#ifndef BASE_SCHED_CPU_USAGE_H
#define BASE_SCHED_CPU_USAGE_H

#include <stdint.h>

struct cpu_usage {
    uint64_t thread_us;  /* CPU time of the thread */
    uint64_t queued_us;  /* it was ready to run, but had no CPU */
    uint64_t process_us; /* CPU time of all threads */
};

struct cpu_meter {
    int fd; /* of the scheduler's statistics; -1: the system has none */
    uint64_t queued_us;
};

/* Measures the calling thread, and holds one file descriptor. Without the
 * scheduler's statistics in /proc, queued_us stays 0. */
void cpu_meter_open(struct cpu_meter *m);
/* Totals, which never fall. Makes three system calls. */
struct cpu_usage cpu_meter_read(struct cpu_meter *m);
void cpu_meter_close(struct cpu_meter *m);

#endif
