/* Reads the B-trees of an LMDB 0.9 data file without trusting them. LMDB itself
 * crashes on a damaged page, and its memory map turns a read error into SIGBUS.
 * The pages must not change meanwhile: hold a read transaction, or the lock.
 * Private to storage. Any thread. */
#ifndef STORAGE_PAGES_H
#define STORAGE_PAGES_H

#include "base/bytes.h"

/* Reads each aligned block of the file at once, when its first page is needed.
 * After many updates, a tree's pages are scattered, and the kernel sees no
 * sequence to read ahead in. */
struct page_prefetch {
    size_t block_bytes;
    uint64_t blocks_left; /* so that the page cache can hold them */
    uint8_t *requested;   /* a bit for each block of the file */
};

struct page_file {
    int fd;
    size_t page_size;
    uint64_t page_count;
    struct page_prefetch *prefetch; /* may be NULL */
};

/* LMDB's record of a database. */
struct page_tree {
    uint32_t page_size; /* only in a meta page's first record */
    uint16_t flags, depth;
    uint64_t branch_pages, leaf_pages, overflow_pages, rows;
    uint64_t root; /* UINT64_MAX: the tree is empty */
};

struct page_roots {
    struct page_tree free, main;
    uint64_t commit; /* its number */
    bool meta_lost;  /* so there may be one more commit */
};

/* Reads the meta pages of a file that no process writes. False if both are
 * lost. The descriptor stays the caller's. */
bool pages_open(int fd, struct page_file *file, struct page_roots *roots);

/* Each callback returns 0 to go on. Any other result ends the walk, which
 * returns it. */
struct page_visitor {
    /* Both are borrowed for the call, and may be damaged. */
    int (*row)(void *ctx, struct bytes key, struct bytes value);
    /* A page is malformed or unreadable, so rows may be missing. `is_leaf`: a
     * leaf was expected there. */
    int (*damage)(void *ctx, uint64_t page, bool is_leaf);
    void *ctx;
};

/* Visits the rows in order. In a tree with integer keys, it starts at
 * `from_key`, which is 0 for any other tree. */
int pages_walk(const struct page_file *file, const struct page_tree *tree,
               uint64_t from_key, const struct page_visitor *visitor);
/* Visits everything in a damaged leaf that looks like a row, from the end of
 * the page on. The visitor returns ERR_NOTFOUND for anything that is not one.
 * If the page's header is lost, deleted rows may follow the real ones. Such a
 * page is read only if the visitor `knows_count`, and only up to the first gap.
 * Reports no damage. */
int pages_carve(const struct page_file *file, uint64_t page, bool knows_count,
                const struct page_visitor *visitor);
/* Visits all leaves of the file, except the pages in the bitmap `skipped`. */
int pages_scan(const struct page_file *file, const uint8_t *skipped,
               const struct page_visitor *visitor);

#endif
