#include "base/cgroup.h"

#include <criterion/criterion.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

static const struct cgroup_paths paths = {"self", "."};
static char dir[] = "/tmp/cgroup-test-XXXXXX";

static void setup(void)
{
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

TestSuite(cgroup, .init = setup, .fini = teardown, .timeout = 60);

static void write_file(const char *name, const char *text)
{
    FILE *f = fopen(name, "we");
    cr_assert_not_null(f);
    cr_assert_geq(fputs(text, f), 0);
    cr_assert_eq(fclose(f), 0);
}

Test(cgroup, the_lowest_limit_of_a_cgroup_v2_and_its_ancestors)
{
    cr_assert(mkdir("a", 0700) == 0 && mkdir("a/b", 0700) == 0);
    write_file("self", "0::/a/b\n");
    write_file("a/b/memory.max", "max\n");
    cr_assert_eq(cgroup_memory_limit(paths), UINT64_MAX);
    write_file("a/memory.max", "5000\n");
    cr_assert_eq(cgroup_memory_limit(paths), 5000);
    write_file("a/b/memory.high", "4000\n");
    cr_assert_eq(cgroup_memory_limit(paths), 4000);
    cr_assert_eq(cgroup_memory_limit((struct cgroup_paths){"missing", "."}),
                 UINT64_MAX);
}

Test(cgroup, a_container_sees_its_cgroup_v1_at_the_root)
{
    cr_assert_eq(mkdir("memory", 0700), 0);
    write_file("self", "5:cpu:/x\nnonsense\n4:memory:/docker/abc\n0::/\n");
    write_file("memory/memory.limit_in_bytes", "7000\n");
    cr_assert_eq(cgroup_memory_limit(paths), 7000);
}

Test(cgroup, a_cpu_quota_is_rounded_up)
{
    cr_assert(mkdir("a", 0700) == 0 && mkdir("cpu", 0700) == 0);
    write_file("self", "3:cpuset:/\n2:cpu,cpuacct:/x\n0::/a\n");
    write_file("a/cpu.max", "max 100000\n");
    write_file("cpu/cpu.cfs_quota_us", "-1\n");
    write_file("cpu/cpu.cfs_period_us", "100000\n");
    cr_assert_eq(cgroup_cpu_limit(paths), UINT64_MAX);
    write_file("a/cpu.max", "250000 100000\n");
    cr_assert_eq(cgroup_cpu_limit(paths), 3);
    cr_assert_eq(cgroup_millicpu_limit(paths), 2500);
    write_file("cpu/cpu.cfs_quota_us", "10000\n");
    cr_assert_eq(cgroup_cpu_limit(paths), 1);
    cr_assert_eq(cgroup_millicpu_limit(paths), 100);
}
