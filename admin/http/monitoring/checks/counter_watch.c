#include "admin/http/monitoring/checks/counter_watch.h"

#include "base/clock.h"
#include "plugins/host/figures.h"

#include <string.h>

bool counter_rose(struct counter_watch *w, uint64_t count, uint64_t lasts_ms)
{
    uint64_t now_ms = clock_boot_ms();
    if (count != w->count) {
        *w = (struct counter_watch){count, now_ms + lasts_ms};
    }
    return now_ms < w->until_ms;
}

struct search {
    const char *name;
    uint64_t value;
};

static void match(void *ctx, const char *name, uint64_t value)
{
    struct search *search = ctx;
    if (strcmp(name, search->name) == 0) {
        search->value = value;
    }
}

uint64_t plugin_counter(const char *name)
{
    struct search search = {.name = name};
    figures_each(match, &search);
    return search.value;
}
