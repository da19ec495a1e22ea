#include "broker/resources.h"

#include "base/budget.h"
#include "base/cgroup.h"
#include "base/log.h"
#include "broker/route/exchange.h"

#include <inttypes.h>
#include <sched.h>
#include <unistd.h>

/* The CPUs that this process may run on, within its cgroup's quota. */
static uint64_t usable_cpus(void)
{
    cpu_set_t set;
    long cpus = sched_getaffinity(0, sizeof(set), &set) == 0
                    ? CPU_COUNT(&set)
                    : sysconf(_SC_NPROCESSORS_ONLN);
    uint64_t allowed = cpus > 0 ? (uint64_t)cpus : 1;
    uint64_t quota = cgroup_cpu_limit(CGROUP_SELF);
    return quota < allowed ? quota : allowed;
}

unsigned resources_worker_count(const struct config *cfg)
{
    uint64_t n = cfg->worker_threads != 0 ? cfg->worker_threads : usable_cpus();
    return n < EXCHANGE_WORKERS_MAX ? (unsigned)n : EXCHANGE_WORKERS_MAX;
}

void resources_set_memory_limit(const struct config *cfg)
{
    budget_set_limit(cfg->memory_limit);
    if (budget_limit() < cfg->memory_limit) {
        log_warning("config",
                    "memory_limit exceeds the available memory; using "
                    "limit_bytes=%" PRIu64,
                    budget_limit());
    }
}
