/* The budget with jemalloc, which keeps freed memory for a while. */
#include "base/budget.h"

#include "base/log.h"
#include "base/mem.h"
#include "tests/support/logging.h"
#include "tests/support/skip.h"

#include <criterion/criterion.h>
#include <dlfcn.h>
#include <string.h>
#include <unistd.h>

#define LIMIT       (UINT64_C(128) << 20)
#define SMALL       256U
#define LARGE       2048U
#define OBJECTS_MAX (LIMIT / SMALL)

static void *objects[OBJECTS_MAX];

static void setup(void)
{
    log_only(0);
    memset(objects, 0, sizeof objects);
}

TestSuite(budget_holes, .init = setup, .timeout = 60);

static unsigned used_percent(void)
{
    budget_set_limit(LIMIT); /* this takes a sample */
    return (unsigned)(budget_used() * 100 / LIMIT);
}

/* Allocates until 90 % are used. Returns the bytes that it has added. */
static uint64_t fill(size_t size)
{
    uint64_t count = 0;
    for (size_t i = 0; i < OBJECTS_MAX; i++) {
        if (i % 256 == 0 && used_percent() >= BUDGET_TIGHT_PERCENT) {
            break;
        }
        if (objects[i] == NULL) {
            objects[i] = memset(mem_alloc(size), 1, size);
            count++;
        }
    }
    cr_assert(budget_is_tight());
    return count * size;
}

static void free_every_second(void)
{
    for (size_t i = 0; i < OBJECTS_MAX; i += 2) {
        mem_free(objects[i]);
        objects[i] = NULL;
    }
}

typedef int mallctl_fn(const char *name, void *old_value, size_t *old_size,
                       void *new_value, size_t new_size);

/* Leaves half of LIMIT in free pages, and takes a sample. */
static void free_many_pages(bool touched)
{
    enum { BLOCK = 1 << 20 };
    for (size_t i = 0; i < LIMIT / 2 / BLOCK; i++) {
        objects[i] = memset(mem_alloc(BLOCK), 1, touched ? BLOCK : 1);
    }
    for (size_t i = 0; i < LIMIT / 2 / BLOCK; i++) {
        mem_free(objects[i]);
    }
    budget_set_limit(8 * LIMIT);
}

Test(budget_holes, returned_pages_are_not_deducted_twice)
{
    mallctl_fn *control = NULL;
    *(void **)&control = dlsym(RTLD_DEFAULT, "mallctl");
    if (control == NULL) {
        SKIP_TEST("the sanitizers replace jemalloc");
    }
    free_many_pages(true);
    uint64_t before = budget_used();
    cr_assert_eq(control("arena.4096.purge", NULL, NULL, NULL, 0), 0);
    budget_set_limit(8 * LIMIT);
    cr_assert_gt(budget_used(), before / 10 * 9);
}

Test(budget_holes, untouched_free_pages_do_not_hide_live_objects)
{
    void *live = memset(mem_alloc(LIMIT / 32), 1, LIMIT / 32);
    free_many_pages(false);
    cr_assert_geq(budget_used(), LIMIT / 32);
    mem_free(live);
}

Test(budget_holes, a_scattered_deletion_makes_room_each_time)
{
    if (dlsym(RTLD_DEFAULT, "mallctl") == NULL) {
        SKIP_TEST("the sanitizers replace jemalloc");
    }
    (void)fill(SMALL);
    for (int round = 0; round < 8; round++) {
        free_every_second();
        cr_assert_lt(used_percent(), 87, "round %d", round);
        cr_assert_gt(fill(SMALL), LIMIT / 4);
    }
    /* These cannot reuse the holes, and must stop well below the limit. */
    free_every_second();
    cr_assert_lt(fill(LARGE), LIMIT / 100 * 6);
    /* At 95 %, a follower would stop at once instead of refusing work first. */
    cr_assert_lt(used_percent(), 93);
}
