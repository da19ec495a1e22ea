#include "storage/read_ahead.h"

#include <stdbool.h>
#include <sys/mman.h>

/* WINDOW_MIN is a multiple of every page size. Linux reads at most the device's
 * read-ahead size per request, which is 128 KiB by default. */
#define WINDOW_MIN  ((size_t)64 << 10)
#define WINDOW_MAX  ((size_t)2 << 20)
#define REQUEST_MAX ((size_t)128 << 10)

static void request(uintptr_t begin, uintptr_t end)
{
    for (uintptr_t at = begin; at < end; at += REQUEST_MAX) {
        size_t size = end - at < REQUEST_MAX ? end - at : REQUEST_MAX;
        /* Only advice: it is harmless beyond the end of the mapping. */
        // NOLINTNEXTLINE(performance-no-int-to-ptr)
        (void)madvise((void *)at, size, MADV_WILLNEED);
    }
}

void read_ahead(struct read_ahead *r, const void *data, size_t size)
{
    uintptr_t first = (uintptr_t)data;
    uintptr_t last = first + size;
    if (first >= r->begin && last <= r->end) {
        return;
    }
    bool sequential = first >= r->begin && first < r->end + r->window;
    size_t doubled = 2 * r->window < WINDOW_MAX ? 2 * r->window : WINDOW_MAX;
    r->window = sequential ? doubled : WINDOW_MIN;
    r->begin = first & ~(uintptr_t)(WINDOW_MIN - 1);
    r->end = (last & ~(uintptr_t)(WINDOW_MIN - 1)) + r->window;
    request(r->begin, r->end);
}
