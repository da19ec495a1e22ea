#include "base/mem.h"

#include "base/log.h"

#include <assert.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define POPULATE_BYTES_MIN (16u << 10)

static void *check(void *p, size_t size)
{
    if (p == NULL) {
        fatal("mem", "out of memory, bytes=%zu", size);
    }
    return p;
}

void *mem_alloc(size_t size)
{
    size_t at_least = size == 0 ? 1 : size;
    return check(malloc(at_least), at_least);
}

void *mem_alloc_populated(size_t size)
{
    uint8_t *p = mem_alloc(size);
    if (size >= POPULATE_BYTES_MIN) {
        size_t offset = (uintptr_t)p % (size_t)getpagesize();
        /* Only a hint: Linux before 5.14 refuses it. */
        (void)madvise(p - offset, size + offset, MADV_POPULATE_WRITE);
    }
    return p;
}

void *mem_zalloc(size_t count, size_t size)
{
    size_t total = 0;
    if (__builtin_mul_overflow(count, size, &total)) {
        fatal("mem", "size overflow, count=%zu size=%zu", count, size);
    }
    size_t at_least = total == 0 ? 1 : total;
    return check(calloc(1, at_least), at_least);
}

void *mem_realloc(void *p, size_t size)
{
    size_t at_least = size == 0 ? 1 : size;
    return check(realloc(p, at_least), at_least);
}

void *mem_grow(void *p, size_t *cap, size_t need, size_t elem)
{
    assert(elem > 0);
    if (p != NULL && need <= *cap) {
        return p;
    }
    size_t want = *cap < 4 ? 8 : *cap;
    if (*cap >= 4 && __builtin_mul_overflow(*cap, (size_t)2, &want)) {
        want = need;
    }
    if (want < need) {
        want = need;
    }
    size_t total = 0;
    if (__builtin_mul_overflow(want, elem, &total)) {
        fatal("mem", "size overflow, count=%zu size=%zu", want, elem);
    }
    void *grown = mem_realloc(p, total);
    *cap = want;
    return grown;
}

void *mem_dup(const void *p, size_t len)
{
    void *copy = mem_alloc(len);
    if (len > 0) {
        memcpy(copy, p, len);
    }
    return copy;
}

char *mem_strndup(const char *s, size_t len)
{
    if (len == SIZE_MAX) {
        fatal("mem", "size overflow, count=%zu size=1", len);
    }
    char *copy = mem_alloc(len + 1);
    if (len > 0) {
        memcpy(copy, s, len);
    }
    copy[len] = '\0';
    return copy;
}

char *mem_strdup(const char *s)
{
    return mem_strndup(s, strlen(s));
}

char *mem_printf(const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    int len = vsnprintf(NULL, 0, fmt, ap);
    va_end(ap);
    if (len < 0) {
        fatal("mem", "bad format");
    }
    size_t size = (size_t)len + 1;
    char *out = mem_alloc(size);
    va_start(ap, fmt);
    (void)vsnprintf(out, size, fmt, ap); /* same arguments, same length */
    va_end(ap);
    return out;
}

void mem_free(void *p)
{
    free(p);
}
