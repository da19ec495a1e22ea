/* base/pages on a kernel with pages of 64 KiB. This file compiles the module
 * with the system calls of such a kernel. */
#include <criterion/criterion.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define PAGE_BYTES 65536U

static size_t released_bytes;

static void *map_large(size_t size)
{
    char *p = mmap(NULL, size + PAGE_BYTES, PROT_READ | PROT_WRITE,
                   MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    cr_assert(p != MAP_FAILED);
    return p + (PAGE_BYTES - (uintptr_t)p % PAGE_BYTES);
}

/* Linux refuses an unaligned address, and rounds the size up. */
static int advise_large(void *address, size_t size, int advice)
{
    size = (size + PAGE_BYTES - 1) / PAGE_BYTES * PAGE_BYTES;
    released_bytes += size;
    return (uintptr_t)address % PAGE_BYTES != 0
               ? -1
               : madvise(address, size, advice);
}

// NOLINTBEGIN(readability-identifier-naming,bugprone-suspicious-include)
#define getpagesize()            PAGE_BYTES
#define mmap(address, size, ...) map_large(size)
#define madvise                  advise_large
#include "base/pages.c"
// NOLINTEND(readability-identifier-naming,bugprone-suspicious-include)

Test(large_pages, a_page_is_released_with_its_last_block)
{
    enum { BLOCKS = PAGE_BYTES / PAGES_BLOCK, LAST = PAGES_BLOCK - 1 };
    struct pages pages = {0};
    char *blocks[BLOCKS];
    for (size_t i = 0; i < BLOCKS; i++) {
        blocks[i] = pages_take(&pages);
        blocks[i][LAST] = 1;
    }
    for (size_t i = 0; i < BLOCKS; i++) {
        cr_assert_eq(blocks[i][LAST], 1, "block %zu was erased", i);
        pages_give(&pages, blocks[i]);
        cr_assert_eq(blocks[i][LAST], 0);
    }
    cr_assert_eq(released_bytes, PAGE_BYTES);
    pages_close(&pages);
}
