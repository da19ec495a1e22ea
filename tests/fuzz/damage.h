/* For targets that begin with what an encoder has made, which a fuzzer would
 * hardly guess, and let the input say how it is damaged. */
#ifndef TESTS_FUZZ_DAMAGE_H
#define TESTS_FUZZ_DAMAGE_H

#include "base/bytes.h"
#include "base/mem.h"

/* No room is left behind the bytes, so that a sanitizer sees who reads there.
 */
static inline void damage_fit(struct buf *b)
{
    struct buf fit = {.data = mem_alloc(b->len), .len = b->len, .cap = b->len};
    (void)bytes_put(fit.data, buf_bytes(b));
    buf_close(b);
    *b = fit;
}

/* Takes {place u8, how u8, bytes}: the low 4 bits of `how` count the bytes,
 * which are written over what is there; with 0x10 they replace one byte, with
 * 0x20 none, with 0x30 all the rest. With 0x40 another damage follows, up to 8.
 */
static inline void damage(struct buf *b, struct reader *in)
{
    uint8_t how = 0x40;
    for (int n = 0; n < 8 && (how & 0x40) != 0; n++) {
        struct reader old = reader_of(buf_bytes(b));
        struct bytes head = reader_bytes(&old, reader_u8(in) % (b->len + 1));
        how = reader_u8(in);
        struct bytes put = reader_bytes(in, how & 15u);
        const size_t replaced[] = {put.len, 1, 0, SIZE_MAX};
        (void)reader_bytes(&old, replaced[how >> 4 & 3u]);
        struct bytes tail = reader_bytes(&old, reader_left(&old));
        struct buf out = {0};
        buf_add(&out, head.p, head.len);
        buf_add(&out, put.p, put.len);
        buf_add(&out, tail.p, tail.len);
        buf_close(b);
        *b = out;
    }
    damage_fit(b);
}

#endif
