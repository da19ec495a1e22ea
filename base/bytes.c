#include "base/bytes.h"

#include "base/log.h"
#include "base/mem.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>

#define BUF_LARGE (1u << 20)
#define BUF_SLACK (16u << 10)
#define BUF_MIN 64u
#define UVARINT_BYTES_MAX 10U

int bytes_compare(struct bytes a, struct bytes b)
{
    size_t len = a.len < b.len ? a.len : b.len;
    int order = len == 0 ? 0 : memcmp(a.p, b.p, len);
    return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}

bool bytes_equal_secret(struct bytes a, struct bytes b)
{
    if (a.len != b.len) {
        return false;
    }
    /* volatile: the compiler must not leave the loop early. */
    volatile uint8_t differs = 0;
    for (size_t i = 0; i < a.len; i++) {
        differs = (uint8_t)(differs | (a.p[i] ^ b.p[i]));
    }
    return differs == 0;
}

/* Out of line, so that the callers of reader_uvarint() can inline the rest. */
static __attribute__((noinline)) uint64_t long_uvarint(struct reader *r)
{
    uint64_t value = 0;
    const uint8_t *p = r->p;
    size_t left = r->failed ? 0 : reader_left(r);
#pragma GCC unroll 10
    for (size_t i = 0; i < UVARINT_BYTES_MAX; i++) {
        if (i == left || (i == UVARINT_BYTES_MAX - 1 && p[i] > 1)) {
            break; /* it is cut off, or does not fit into 64 bits */
        }
        value |= (uint64_t)(p[i] & 0x7fu) << 7 * i;
        if (p[i] < 0x80u) {
            r->p = p + i + 1;
            return value;
        }
    }
    r->failed = true;
    return 0;
}

uint64_t reader_uvarint(struct reader *r)
{
    if (!r->failed && r->p != r->end && *r->p < 0x80u) {
        return *r->p++;
    }
    return long_uvarint(r);
}

struct bytes reader_blob(struct reader *r)
{
    uint64_t len = reader_uvarint(r);
    if (r->failed || len > reader_left(r)) {
        r->failed = true;
        return (struct bytes){0};
    }
    return reader_bytes(r, (size_t)len);
}

/* Out of line, so that the callers of buf_reserve() can inline the rest. */
static __attribute__((noinline)) void buf_grow(struct buf *b, size_t more)
{
    size_t need = 0;
    if (__builtin_add_overflow(b->len, more, &need)) {
        fatal("bytes", "size overflow, len=%zu more=%zu", b->len, more);
    }
    /* A few bytes after a large value must not double the buffer. */
    need += more >= BUF_LARGE && need < SIZE_MAX / 2 ? BUF_SLACK : 0;
    b->data = mem_grow(b->data, &b->cap, need < BUF_MIN ? BUF_MIN : need, 1);
}

uint8_t *buf_reserve(struct buf *b, size_t more)
{
    if (b->data == NULL || b->len > b->cap || more > b->cap - b->len) {
        buf_grow(b, more);
    }
    return b->data + b->len;
}

/* The usual case costs no call. */
static inline uint8_t *reserve(struct buf *b, size_t more)
{
    return more < b->cap - b->len ? b->data + b->len : buf_reserve(b, more);
}

void buf_add(struct buf *b, const void *p, size_t len)
{
    if (len == 0) {
        return;
    }
    memcpy(reserve(b, len), p, len);
    b->len += len;
}

void buf_add_u8(struct buf *b, uint8_t v)
{
    *reserve(b, 1) = v;
    b->len++;
}

static void put_u16(uint8_t *out, uint16_t v)
{
    out[0] = (uint8_t)(v >> 8);
    out[1] = (uint8_t)v;
}

static void put_u32(uint8_t *out, uint32_t v)
{
    put_u16(out, (uint16_t)(v >> 16));
    put_u16(out + 2, (uint16_t)v);
}

void buf_add_u16(struct buf *b, uint16_t v)
{
    put_u16(reserve(b, 2), v);
    b->len += 2;
}

void buf_add_u32(struct buf *b, uint32_t v)
{
    put_u32(reserve(b, 4), v);
    b->len += 4;
}

void buf_add_u64(struct buf *b, uint64_t v)
{
    uint8_t *out = reserve(b, 8);
    put_u32(out, (uint32_t)(v >> 32));
    put_u32(out + 4, (uint32_t)v);
    b->len += 8;
}

void buf_add_uvarint(struct buf *b, uint64_t v)
{
    uint8_t *out = reserve(b, UVARINT_BYTES_MAX);
    size_t n = 0;
    while (v >= 0x80u) {
        out[n++] = (uint8_t)(v | 0x80u);
        v >>= 7;
    }
    out[n++] = (uint8_t)v;
    b->len += n;
}

void buf_add_blob(struct buf *b, struct bytes v)
{
    buf_add_uvarint(b, v.len);
    buf_add(b, v.p, v.len);
}

void buf_add_str(struct buf *b, const char *s)
{
    buf_add(b, s, strlen(s));
}

void buf_printf(struct buf *b, const char *fmt, ...)
{
    (void)buf_reserve(b, BUF_MIN);
    va_list ap;
    va_start(ap, fmt);
    size_t room = b->cap - b->len;
    int n = vsnprintf((char *)b->data + b->len, room, fmt, ap);
    va_end(ap);
    if (n < 0) {
        fatal("bytes", "bad format");
    }
    if ((size_t)n >= room) {
        char *out = (char *)buf_reserve(b, (size_t)n + 1);
        va_start(ap, fmt);
        (void)vsnprintf(out, (size_t)n + 1, fmt, ap); /* same length */
        va_end(ap);
    }
    b->len += (size_t)n;
}

void buf_put_u32_at(struct buf *b, size_t at, uint32_t v)
{
    assert(at <= b->len && b->len - at >= 4);
    put_u32(b->data + at, v);
}

void buf_consume(struct buf *b, size_t n)
{
    assert(n <= b->len);
    if (n == 0) {
        return;
    }
    b->len -= n;
    memmove(b->data, b->data + n, b->len);
}

void buf_close(struct buf *b)
{
    mem_free(b->data);
    *b = (struct buf){0};
}
