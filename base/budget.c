#include "base/budget.h"

#include "base/cgroup.h"
#include "base/log.h"
#include "base/saturating.h"

#include <assert.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#define ARENA_GROWTH_MAX ((size_t)16 << 20)
#define STATS_IDLE_MS    5000u
/* Of the limit: the resident memory from which free pages are returned at once,
 * and the least amount that is worth it. */
#define PURGE_PERCENT     95u
#define PURGE_MIN_PERCENT 1u
/* Freed memory stays resident between live objects, where new ones of the same
 * size reuse it. Beyond the usual share of the limit, such holes count as free.
 * Other sizes need new pages, so the credit is small. */
#define HOLES_USUAL_PERCENT  10u
#define HOLES_CREDIT_PERCENT 5u
/* So a deletion may never reach BUDGET_RELAXED_PERCENT, and usage that stays
 * below BUDGET_TIGHT_PERCENT for so long ends the refusal too. */
#define SETTLED_MS 10000u

/* The fields of /proc/self/statm. */
enum { SIZE, RESIDENT, SHARED, TEXT, LIB, DATA, FIELDS };

/* jemalloc's control interface; NULL in programs that do not link jemalloc. */
extern int mallctl(const char *name, void *old_value, size_t *old_size,
                   void *new_value, size_t new_size) __attribute__((weak));

/* Held by the thread that samples or sets the limit. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int statm_fd = -1; /* stays open: descriptors may run out later */
static uint64_t address_limit;
static uint64_t next_stats_ms;
static uint64_t stats_resident; /* when the statistics were refreshed */
static uint64_t settled_ms; /* when usage will have settled, unless it rises */

static _Atomic uint64_t limit; /* 0: not set yet */
static _Atomic uint64_t used;
static _Atomic uint64_t next_sample_ms;
static atomic_bool tight;

static uint64_t percent(uint64_t value, unsigned share)
{
    return value / 100 * share;
}

static uint64_t page_size(void)
{
    return (uint64_t)sysconf(_SC_PAGESIZE);
}

/* ---- the ceiling */
static uint64_t data_rlimit(void)
{
    struct rlimit r;
    bool limited =
        getrlimit(RLIMIT_DATA, &r) == 0 && r.rlim_cur != RLIM_INFINITY;
    return limited ? r.rlim_cur : UINT64_MAX;
}

static void set_limit_locked(uint64_t bytes)
{
    unsigned share = bytes == 0 ? BUDGET_DEFAULT_PERCENT : BUDGET_MAX_PERCENT;
    uint64_t physical = (uint64_t)sysconf(_SC_PHYS_PAGES) * page_size();
    uint64_t cgroup = cgroup_memory_limit(CGROUP_SELF);
    address_limit = percent(data_rlimit(), share);
    uint64_t most =
        min_u64(address_limit, percent(min_u64(physical, cgroup), share));
    assert(most > 0);
    atomic_store(&limit, bytes == 0 ? most : min_u64(bytes, most));
    if (statm_fd < 0) {
        statm_fd = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
    }
}

/* ---- usage */
static uint64_t allocator_stat(const char *name)
{
    size_t value = 0;
    size_t size = sizeof value;
    bool known = mallctl != NULL && mallctl(name, &value, &size, NULL, 0) == 0;
    return known ? value : 0;
}

static uint64_t coarse_ms(void)
{
    struct timespec ts = {0};
    (void)clock_gettime(CLOCK_MONOTONIC_COARSE, &ts);
    return (uint64_t)ts.tv_sec * 1000 + (uint64_t)ts.tv_nsec / 1000000;
}

/* This walks all arenas, which costs as much as a few hundred messages. */
static void refresh_allocator_stats(void)
{
    uint64_t epoch = 1;
    if (mallctl != NULL) {
        (void)mallctl("epoch", NULL, NULL, &epoch, sizeof epoch);
    }
    next_stats_ms = coarse_ms() + STATS_IDLE_MS;
}

static uint64_t usage_of(const uint64_t *statm, uint64_t dirty,
                         uint64_t retained)
{
    uint64_t resident = saturating_sub(statm[RESIDENT], statm[SHARED] + dirty);
    uint64_t address = saturating_sub(statm[DATA], dirty + retained);
    /* Address space counts from where it has less room left than memory. */
    address = saturating_sub(address, address_limit - atomic_load(&limit));
    return resident > address ? resident : address;
}

/* The allocator keeps free pages for a second. The budget does not count them,
 * but the kernel does, so they must not take the process beyond the limit. */
static void purge_near_limit(uint64_t resident, uint64_t dirty)
{
    uint64_t most = atomic_load(&limit);
    if (resident >= percent(most, PURGE_PERCENT) &&
        dirty > percent(most, PURGE_MIN_PERCENT)) {
        (void)mallctl("arena.4096.purge", NULL, NULL, NULL, 0);
    }
}

/* The credit shrinks to nothing at the limit, which therefore still holds. */
static uint64_t without_holes(uint64_t usage)
{
    uint64_t most = atomic_load(&limit);
    uint64_t holes = saturating_sub(allocator_stat("stats.active"),
                                    allocator_stat("stats.allocated") +
                                        percent(most, HOLES_USUAL_PERCENT));
    uint64_t credit_max = min_u64(percent(most, HOLES_CREDIT_PERCENT),
                                  saturating_sub(most, usage));
    return saturating_sub(usage, min_u64(holes, credit_max));
}

/* Free pages that were never touched are not resident, so the deductions can
 * exceed what is there. This floor is too low to change the verdict. */
static uint64_t least_usage(uint64_t resident)
{
    return min_u64(min_u64(resident, allocator_stat("stats.allocated")),
                   atomic_load(&limit) / 2);
}

static uint64_t measure(void)
{
    char text[160] = {0};
    if (pread(statm_fd, text, sizeof text - 1, 0) <= 0) { /* no /proc */
        refresh_allocator_stats();
        return allocator_stat("stats.active");
    }
    uint64_t statm[FIELDS];
    char *at = text;
    for (size_t i = 0; i < FIELDS; i++) {
        statm[i] = strtoull(at, &at, 10) * page_size();
    }
    uint64_t resident = saturating_sub(statm[RESIDENT], statm[SHARED]);
    /* Far from the limit, older statistics cannot change the verdict. */
    if (usage_of(statm, 0, 0) >= atomic_load(&limit) / 2 ||
        coarse_ms() >= next_stats_ms) {
        refresh_allocator_stats();
        stats_resident = resident;
    }
    /* Arena 4096 is MALLCTL_ARENAS_ALL. */
    uint64_t dirty = allocator_stat("stats.arenas.4096.pdirty") * page_size();
    /* Older statistics still list the free pages that were returned since. */
    uint64_t returned =
        min_u64(dirty, saturating_sub(stats_resident, resident));
    dirty -= returned;
    uint64_t retained = allocator_stat("stats.retained") + returned;
    purge_near_limit(resident, dirty);
    return max_u64(without_holes(usage_of(statm, dirty, retained)),
                   least_usage(resident));
}

static void sample_locked(void)
{
    uint64_t bytes = measure();
    uint64_t most = atomic_load(&limit);
    bool was = atomic_load(&tight);
    if (bytes >= percent(most, BUDGET_TIGHT_PERCENT)) {
        settled_ms = coarse_ms() + SETTLED_MS;
    }
    bool holds = was && coarse_ms() < settled_ms;
    bool is = bytes >= percent(most, holds ? BUDGET_RELAXED_PERCENT
                                           : BUDGET_TIGHT_PERCENT);
    atomic_store(&used, bytes);
    atomic_store(&tight, is);
    atomic_store(&next_sample_ms, coarse_ms() + BUDGET_SAMPLE_MS);
    if (is != was) {
        log_write(is ? LOG_LEVEL_WARNING : LOG_LEVEL_NOTICE, "memory",
                  "%s used_bytes=%" PRIu64 " limit_bytes=%" PRIu64,
                  is ? "memory is nearly exhausted; refusing new stored work"
                     : "memory is available again",
                  bytes, most);
    }
}

/* Only the very first sample makes a caller wait for another thread. */
static void refresh(void)
{
    uint64_t due = atomic_load(&next_sample_ms);
    if (coarse_ms() < due) {
        return;
    }
    if ((due == 0 ? pthread_mutex_lock(&lock) : pthread_mutex_trylock(&lock)) !=
        0) {
        return;
    }
    if (atomic_load(&limit) == 0) {
        set_limit_locked(0);
    }
    sample_locked();
    (void)pthread_mutex_unlock(&lock);
}

void budget_set_limit(uint64_t bytes)
{
    (void)pthread_mutex_lock(&lock);
    set_limit_locked(bytes);
    sample_locked();
    (void)pthread_mutex_unlock(&lock);
}

uint64_t budget_limit(void)
{
    refresh();
    return atomic_load(&limit);
}

uint64_t budget_used(void)
{
    refresh();
    return atomic_load(&used);
}

bool budget_is_tight(void)
{
    refresh();
    return atomic_load(&tight);
}

void budget_attach_thread(void)
{
    if (mallctl == NULL || data_rlimit() == UINT64_MAX) {
        return;
    }
    unsigned arena = 0;
    (void)mallctl("thread.arena", NULL, NULL, &arena, sizeof arena);
    /* By default an arena reserves address space in ever larger steps. */
    size_t step = ARENA_GROWTH_MAX;
    (void)mallctl("arena.0.retain_grow_limit", NULL, NULL, &step, sizeof step);
}
