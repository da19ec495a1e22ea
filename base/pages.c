#include "base/pages.h"

#include "base/log.h"
#include "base/mem.h"

#include <assert.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define SLAB_BLOCKS 128u
#define SLAB_SIZE   ((size_t)SLAB_BLOCKS * PAGES_BLOCK)

static void slab_add(struct pages *p)
{
    char *slab = mmap(NULL, SLAB_SIZE, PROT_READ | PROT_WRITE,
                      MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (slab == MAP_FAILED) {
        fatal("mem", "out of memory, bytes=%zu", SLAB_SIZE);
    }
    p->slabs =
        mem_grow(p->slabs, &p->slab_cap, p->slab_count + 1, sizeof(void *));
    p->slabs[p->slab_count++] = slab;
    /* Room for all of its blocks to come back. */
    p->unused = mem_grow(p->unused, &p->unused_cap, p->slab_count * SLAB_BLOCKS,
                         sizeof(void *));
    for (size_t i = SLAB_BLOCKS; i > 0; i--) {
        p->unused[p->unused_count++] = slab + (i - 1) * PAGES_BLOCK;
    }
}

void *pages_take(struct pages *p)
{
    if (p->unused_count == 0) {
        slab_add(p);
    }
    return p->unused[--p->unused_count];
}

/* On arm64 a page can have 16 or 64 KiB, and then holds other blocks too. It
 * can be released only when all its bytes are zero. */
static void release_block(char *block)
{
    size_t page_bytes = (size_t)getpagesize();
    char *start = block;
    size_t bytes = PAGES_BLOCK;
    if (page_bytes > PAGES_BLOCK) {
        memset(block, 0, PAGES_BLOCK);
        start -= (uintptr_t)block % page_bytes;
        bytes = page_bytes;
        if (start[0] != 0 || memcmp(start, start + 1, bytes - 1) != 0) {
            return;
        }
    }
    int rc = madvise(start, bytes, MADV_DONTNEED);
    assert(rc == 0);
}

void pages_give(struct pages *p, void *block)
{
    assert(p->unused_count < p->slab_count * SLAB_BLOCKS);
    release_block(block);
    p->unused[p->unused_count++] = block;
}

void pages_close(struct pages *p)
{
    for (size_t i = 0; i < p->slab_count; i++) {
        (void)munmap(p->slabs[i], SLAB_SIZE);
    }
    mem_free(p->slabs);
    mem_free(p->unused);
    *p = (struct pages){0};
}
