/* Read-ahead for a cursor over a memory-mapped file. Environments turn the
 * kernel's read-ahead off, because it harms point lookups in a file larger than
 * memory. A cursor asks for it here instead: the window doubles while the
 * cursor moves forward through the file, and shrinks when it jumps.
 * Owner: the thread that uses the cursor. */
#ifndef STORAGE_READ_AHEAD_H
#define STORAGE_READ_AHEAD_H

#include <stddef.h>
#include <stdint.h>

/* Zero-initialize before use. */
struct read_ahead {
    uintptr_t begin, end; /* addresses that were requested last */
    size_t window;        /* bytes */
};

/* Call before reading `size` bytes at `data`. Never blocks for the data and
 * cannot fail. */
void read_ahead(struct read_ahead *r, const void *data, size_t size);

#endif
