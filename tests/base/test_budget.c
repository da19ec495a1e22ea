#include "base/budget.h"

#include "base/log.h"
#include "tests/support/logging.h"
#include "tests/support/skip.h"

#include <criterion/criterion.h>
#include <dlfcn.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#define MIB (UINT64_C(1) << 20)

static void setup(void)
{
    log_only(0);
}

TestSuite(budget, .init = setup, .timeout = 60);

static void *map(size_t size, int flags, int fd)
{
    void *p = mmap(NULL, size, PROT_READ | PROT_WRITE, flags, fd, 0);
    cr_assert_neq(p, MAP_FAILED);
    return p;
}

static uint64_t used_now(void)
{
    (void)usleep(3 * BUDGET_SAMPLE_MS * 1000);
    return budget_used();
}

Test(budget, a_limit_stays_below_physical_memory)
{
    uint64_t physical =
        (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
    uint64_t automatic = budget_limit();
    budget_set_limit(UINT64_MAX);
    cr_assert(automatic < budget_limit() && budget_limit() < physical);
    budget_set_limit(64 * MIB);
    cr_assert_eq(budget_limit(), 64 * MIB);
}

Test(budget, anonymous_memory_counts_and_mapped_files_do_not)
{
    FILE *f = tmpfile();
    cr_assert(f != NULL && ftruncate(fileno(f), (off_t)(32 * MIB)) == 0);
    uint64_t before = used_now();
    memset(map(32 * MIB, MAP_SHARED, fileno(f)), 1, 32 * MIB);
    cr_assert_lt(used_now(), before + 16 * MIB);
    memset(map(32 * MIB, MAP_PRIVATE | MAP_ANONYMOUS, -1), 1, 32 * MIB);
    cr_assert_gt(used_now(), before + 24 * MIB);
    cr_assert_eq(fclose(f), 0);
}

Test(budget, tightness_has_hysteresis)
{
    memset(map(64 * MIB, MAP_PRIVATE | MAP_ANONYMOUS, -1), 1, 64 * MIB);
    uint64_t used = used_now();
    static const struct {
        unsigned percent;
        bool tight;
    } steps[] = {{85, false}, {95, true}, {85, true}, {75, false}};
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        budget_set_limit(used * 100 / steps[i].percent);
        cr_assert_eq(budget_is_tight(), steps[i].tight, "step %zu", i);
    }
}

Test(budget, no_usage_below_the_threshold_stays_tight_for_ever)
{
    memset(map(64 * MIB, MAP_PRIVATE | MAP_ANONYMOUS, -1), 1, 64 * MIB);
    uint64_t used = used_now();
    budget_set_limit(used);
    budget_set_limit(used * 100 / (BUDGET_TIGHT_PERCENT - 1));
    cr_assert(budget_is_tight());
    for (int i = 0; i < 300 && budget_is_tight(); i++) {
        (void)usleep(100000);
    }
    cr_assert_not(budget_is_tight());
}

Test(budget, untouched_address_space_counts_under_a_data_rlimit)
{
    if (dlsym(RTLD_DEFAULT, "__asan_init") != NULL) {
        SKIP_TEST("AddressSanitizer's shadow memory exceeds any such limit");
    }
    void *probe = map(512 * MIB, MAP_PRIVATE | MAP_ANONYMOUS, -1);
    cr_assert_lt(used_now(), 400 * MIB);
    struct rlimit limit = {.rlim_cur = 600 * MIB, .rlim_max = 600 * MIB};
    cr_assert_eq(setrlimit(RLIMIT_DATA, &limit), 0);
    budget_set_limit(0);
    cr_assert_leq(budget_limit(), 450 * MIB);
    cr_assert(budget_is_tight());
    cr_assert_eq(munmap(probe, 512 * MIB), 0);
    (void)used_now();
    cr_assert_not(budget_is_tight());
}
