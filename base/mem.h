/* Memory that cannot fail: every allocation succeeds or the process stops with
 * a message (class "environment broken", see CONTRIBUTING.md).
 * Owner: any thread. */
#ifndef BROKER_BASE_MEM_H
#define BROKER_BASE_MEM_H

#include <stddef.h>

/* Returns `size` bytes, uninitialised. `size` 0 gives a unique pointer. */
void *mem_alloc(size_t size) __attribute__((malloc, returns_nonnull));

/* As mem_alloc(), for a block that the caller fills at once and that is likely
 * to get fresh pages. One system call then replaces a fault for each page. */
void *mem_alloc_populated(size_t size) __attribute__((malloc, returns_nonnull));

/* Returns `count * size` zeroed bytes; stops on overflow of the product. */
void *mem_zalloc(size_t count, size_t size)
    __attribute__((malloc, returns_nonnull));

/* Grows or shrinks `p` (may be NULL) to `size` bytes. */
void *mem_realloc(void *p, size_t size) __attribute__((returns_nonnull));

/* Grows the array `p` of elements of `elem` bytes so that it holds at least
 * `need` of them; `*cap` is its capacity in elements (doubles). */
void *mem_grow(void *p, size_t *cap, size_t need, size_t elem)
    __attribute__((returns_nonnull));

/* A copy of `len` bytes. */
void *mem_dup(const void *p, size_t len) __attribute__((returns_nonnull));

/* A NUL-terminated copy of `len` bytes. */
char *mem_strndup(const char *s, size_t len) __attribute__((returns_nonnull));
char *mem_strdup(const char *s) __attribute__((returns_nonnull));

/* A formatted, NUL-terminated string. The caller frees it. */
char *mem_printf(const char *fmt, ...)
    __attribute__((format(printf, 1, 2), returns_nonnull));

/* Accepts NULL. */
void mem_free(void *p);

#endif
