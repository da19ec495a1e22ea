#include "cluster/net/wire.h"

#include "base/error.h"

#include <assert.h>

long wire_decode(struct wire_frame *out, struct bytes in, size_t max)
{
    assert(max <= WIRE_FRAME_MAX);
    if (in.len < sizeof(uint32_t)) {
        return 0;
    }
    struct reader r = reader_of(in);
    uint32_t len = reader_u32(&r);
    if (len == 0) {
        return ERR_CORRUPT;
    }
    if (len > max) {
        return ERR_TOOBIG;
    }
    if (reader_left(&r) < len) {
        return 0;
    }
    out->kind = reader_u8(&r);
    out->body = reader_bytes(&r, len - 1u);
    assert(!r.failed);
    return (long)(sizeof(uint32_t) + len);
}

size_t wire_missing(struct bytes in)
{
    if (in.len < sizeof(uint32_t)) {
        return 1;
    }
    struct reader r = reader_of(in);
    size_t whole = sizeof(uint32_t) + (size_t)reader_u32(&r);
    return whole > in.len ? whole - in.len : 1;
}

void wire_encode_header(struct buf *out, enum wire_kind kind, size_t body_len)
{
    assert(body_len < WIRE_FRAME_MAX);
    buf_add_u32(out, (uint32_t)body_len + 1u);
    buf_add_u8(out, (uint8_t)kind);
}

void wire_encode(struct buf *out, enum wire_kind kind, struct bytes body)
{
    wire_encode_header(out, kind, body.len);
    buf_add(out, body.p, body.len);
}

void wire_encode_parts(struct buf *out, enum wire_kind kind, struct bytes head,
                       struct bytes body)
{
    wire_encode_header(out, kind, head.len + body.len);
    if (head.len > 0) {
        buf_add(out, head.p, head.len);
    }
    buf_add(out, body.p, body.len);
}

void wire_encode_numbered(struct buf *out, enum wire_kind kind, uint64_t number,
                          struct bytes body)
{
    wire_encode_header(out, kind, sizeof number + body.len);
    buf_add_u64(out, number);
    buf_add(out, body.p, body.len);
}
