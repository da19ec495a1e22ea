/* Blocks of whole pages for what lives long, apart from the heap: what comes
 * and goes there is not cut up by them. A block that is given back is the
 * system's at once; only its address is kept.
 * Owner: the containing object's thread. */
#ifndef BROKER_BASE_PAGES_H
#define BROKER_BASE_PAGES_H

#include <stddef.h>

#define PAGES_BLOCK 8192u

/* Zero-initialised is empty and valid. */
struct pages {
    void **slabs;
    size_t slab_count, slab_cap;
    void **unused; /* blocks */
    size_t unused_count, unused_cap;
};

/* PAGES_BLOCK zeroed bytes. */
void *pages_take(struct pages *p);
void pages_give(struct pages *p, void *block);
/* All blocks are gone with it. */
void pages_close(struct pages *p);

#endif
