#include "base/pages.h"

#include "base/log.h"
#include "base/mem.h"

#include <assert.h>
#include <sys/mman.h>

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

void pages_give(struct pages *p, void *block)
{
    assert(p->unused_count < p->slab_count * SLAB_BLOCKS);
    int rc = madvise(block, PAGES_BLOCK, MADV_DONTNEED);
    assert(rc == 0);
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
