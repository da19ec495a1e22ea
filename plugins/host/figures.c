#include "plugins/host/figures.h"

#include <ctype.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

/* Entries are only added: whoever sees the count sees them complete. */
static struct {
    _Atomic unsigned count;
    atomic_flag adding;
    struct metric {
        char name[FIGURES_NAME_MAX];
        _Atomic uint64_t value;
    } v[FIGURES_MAX];
} all = {.adding = ATOMIC_FLAG_INIT};

static void name_of(char *out, const char *plugin, const char *name)
{
    (void)snprintf(out, FIGURES_NAME_MAX, "plugin_%s_%s", plugin, name);
    for (char *c = out; *c != '\0'; c++) {
        *c = isalnum((unsigned char)*c) ? *c : '_';
    }
}

static int add(const char *name)
{
    unsigned count = atomic_load(&all.count);
    for (unsigned i = 0; i < count; i++) {
        if (strcmp(all.v[i].name, name) == 0) {
            return (int)i;
        }
    }
    if (count == FIGURES_MAX) {
        return -1;
    }
    memcpy(all.v[count].name, name, strlen(name) + 1);
    atomic_store(&all.count, count + 1);
    return (int)count;
}

int figures_find(const char *plugin, const char *name)
{
    char full[FIGURES_NAME_MAX];
    name_of(full, plugin, name);
    while (atomic_flag_test_and_set(&all.adding)) {
        (void)sched_yield(); /* only while plugins are opened */
    }
    int metric = add(full);
    atomic_flag_clear(&all.adding);
    return metric;
}

void figures_add(int metric, uint64_t by)
{
    if (metric >= 0 && (unsigned)metric < atomic_load(&all.count)) {
        atomic_fetch_add_explicit(&all.v[metric].value, by,
                                  memory_order_relaxed);
    }
}

void figures_each(void (*fn)(void *ctx, const char *name, uint64_t value),
                  void *ctx)
{
    unsigned count = atomic_load(&all.count);
    for (unsigned i = 0; i < count; i++) {
        fn(ctx, all.v[i].name, atomic_load(&all.v[i].value));
    }
}
