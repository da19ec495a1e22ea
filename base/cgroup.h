/* Resource limits of a process's control group, v1 or v2. Each is the lowest
 * one among the group and its ancestors; UINT64_MAX if there is none.
 * Owner: any thread. Every call reads the files again. */
#ifndef BASE_CGROUP_H
#define BASE_CGROUP_H

#include <stdint.h>

struct cgroup_paths {
    const char *membership; /* /proc/PID/cgroup */
    const char *mount;
};

#define CGROUP_SELF                                                            \
    ((struct cgroup_paths){"/proc/self/cgroup", "/sys/fs/cgroup"})

/* Bytes. */
uint64_t cgroup_memory_limit(struct cgroup_paths paths);

/* The CPU quota in thousandths of a CPU, rounded up; at least 1. */
uint64_t cgroup_millicpu_limit(struct cgroup_paths paths);

/* The CPU quota in whole CPUs, rounded up; at least 1. */
uint64_t cgroup_cpu_limit(struct cgroup_paths paths);

#endif
