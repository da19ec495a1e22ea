#include "base/cgroup.h"

#include "base/mem.h"
#include "base/saturating.h"

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Returns the limit that one group's directory sets. */
typedef uint64_t limit_reader(const char *directory, bool v2);

/* The positive number at position `word` of a file. UINT64_MAX if the file is
 * missing or has "max" or -1 there. */
static uint64_t read_number(const char *directory, const char *name,
                            unsigned word)
{
    char *path = mem_printf("%s/%s", directory, name);
    FILE *f = fopen(path, "re");
    mem_free(path);
    if (f == NULL) {
        return UINT64_MAX;
    }
    char text[64];
    char *at = fgets(text, sizeof text, f);
    (void)fclose(f);
    for (; word > 0; word--) {
        (void)strsep(&at, " ");
    }
    long long value = at == NULL ? 0 : strtoll(at, NULL, 10);
    return value > 0 ? (uint64_t)value : UINT64_MAX;
}

static uint64_t read_memory(const char *directory, bool v2)
{
    return v2 ? min_u64(read_number(directory, "memory.max", 0),
                        read_number(directory, "memory.high", 0))
              : read_number(directory, "memory.limit_in_bytes", 0);
}

static uint64_t read_millicpus(const char *directory, bool v2)
{
    uint64_t quota =
        read_number(directory, v2 ? "cpu.max" : "cpu.cfs_quota_us", 0);
    uint64_t period = v2 ? read_number(directory, "cpu.max", 1)
                         : read_number(directory, "cpu.cfs_period_us", 0);
    if (quota == UINT64_MAX || period == UINT64_MAX) {
        return UINT64_MAX;
    }
    return (quota * 1000 - 1) / period + 1;
}

/* Walks from `group` up to the root. In a container the root is often the only
 * directory of that path that exists. `controller` is NULL for v2. */
static uint64_t walk_up(const char *mount, const char *controller,
                        const char *group, limit_reader *read_limit)
{
    uint64_t lowest = UINT64_MAX;
    for (size_t len = strlen(group) + 1; len-- > 0;) {
        if (group[len] == '/' || group[len] == '\0') {
            char *directory = mem_printf("%s/%s%.*s", mount,
                                         controller == NULL ? "." : controller,
                                         (int)len, group);
            lowest = min_u64(lowest, read_limit(directory, controller == NULL));
            mem_free(directory);
        }
    }
    return lowest;
}

static bool list_contains(char *list, const char *name)
{
    while (list != NULL) {
        if (strcmp(strsep(&list, ","), name) == 0) {
            return true;
        }
    }
    return false;
}

static uint64_t lowest_limit(struct cgroup_paths paths, const char *controller,
                             limit_reader *read_limit)
{
    FILE *f = fopen(paths.membership, "re");
    if (f == NULL) {
        return UINT64_MAX;
    }
    uint64_t lowest = UINT64_MAX;
    char line[4096];
    while (fgets(line, sizeof line, f) != NULL) { /* ID:CONTROLLERS:PATH */
        char *group = line;
        (void)strsep(&group, ":");
        char *controllers = strsep(&group, ":");
        if (group == NULL) {
            continue;
        }
        group[strcspn(group, "\n")] = '\0';
        bool v2 = controllers[0] == '\0';
        if (v2 || list_contains(controllers, controller)) {
            lowest =
                min_u64(lowest, walk_up(paths.mount, v2 ? NULL : controller,
                                        group, read_limit));
        }
    }
    (void)fclose(f);
    return lowest;
}

uint64_t cgroup_memory_limit(struct cgroup_paths paths)
{
    return lowest_limit(paths, "memory", read_memory);
}

uint64_t cgroup_millicpu_limit(struct cgroup_paths paths)
{
    return lowest_limit(paths, "cpu", read_millicpus);
}

uint64_t cgroup_cpu_limit(struct cgroup_paths paths)
{
    uint64_t millicpus = cgroup_millicpu_limit(paths);
    return millicpus == UINT64_MAX ? UINT64_MAX : (millicpus - 1) / 1000 + 1;
}
