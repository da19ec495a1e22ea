#include "base/budget.h"

#include "base/log.h"

#include <criterion/criterion.h>
#include <dlfcn.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#define MIB (UINT64_C(1) << 20)

static char dir[] = "/tmp/budget-test-XXXXXX";

static void setup(void)
{
    log_configure(0, STDERR_FILENO, false, NULL);
    cr_assert_not_null(mkdtemp(dir));
    cr_assert_eq(chdir(dir), 0);
}

static int remove_one(const char *name, const struct stat *st, int type,
                      struct FTW *ftw)
{
    return remove(name);
}

static void teardown(void)
{
    (void)nftw(dir, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

TestSuite(budget, .init = setup, .fini = teardown, .timeout = 60);

static void write_file(const char *name, const char *text)
{
    FILE *f = fopen(name, "we");
    cr_assert_not_null(f);
    cr_assert_geq(fputs(text, f), 0);
    cr_assert_eq(fclose(f), 0);
}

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

Test(budget, the_lowest_limit_of_a_cgroup_v2_and_its_ancestors)
{
    cr_assert(mkdir("a", 0700) == 0 && mkdir("a/b", 0700) == 0);
    write_file("self", "0::/a/b\n");
    write_file("a/b/memory.max", "max\n");
    cr_assert_eq(budget_cgroup_limit("self", "."), UINT64_MAX);
    write_file("a/memory.max", "5000\n");
    cr_assert_eq(budget_cgroup_limit("self", "."), 5000);
    write_file("a/b/memory.high", "4000\n");
    cr_assert_eq(budget_cgroup_limit("self", "."), 4000);
    cr_assert_eq(budget_cgroup_limit("missing", "."), UINT64_MAX);
}

Test(budget, a_container_sees_its_cgroup_v1_at_the_root)
{
    cr_assert_eq(mkdir("memory", 0700), 0);
    write_file("self", "5:cpu:/x\nnonsense\n4:memory:/docker/abc\n0::/\n");
    write_file("memory/memory.limit_in_bytes", "7000\n");
    cr_assert_eq(budget_cgroup_limit("self", "."), 7000);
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
    write_file("data", "");
    FILE *f = fopen("data", "r+e");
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

Test(budget, untouched_address_space_counts_under_a_data_rlimit)
{
    if (dlsym(RTLD_DEFAULT, "__asan_init") != NULL) {
        cr_skip_test("AddressSanitizer's shadow memory exceeds any such limit");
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
