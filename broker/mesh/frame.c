#include "broker/mesh/frame.h"

#include "base/error.h"
#include "broker/mqtt/topic.h"

#include <assert.h>

#define LENGTH_SIZE 4u

static int decode_start(struct mesh_start *out, struct reader *r)
{
    uint8_t version = reader_u8(r);
    out->sender = reader_u64(r);
    out->receiver = reader_u64(r);
    out->base = reader_u64(r);
    if (!r->failed && version != MESH_FRAME_VERSION) {
        return ERR_VERSION;
    }
    return out->base > 0 ? 0 : ERR_CORRUPT;
}

static int decode_data(struct mesh_frame *out, struct reader *r)
{
    out->data.seq = reader_uvarint(r);
    out->data.after = reader_uvarint(r);
    out->data.group = reader_uvarint(r);
    out->data.member = reader_uvarint(r);
    if (r->failed || message_decode(&out->parts, r) != 0) {
        return ERR_CORRUPT;
    }
    return topic_name_valid(out->parts.topic) ? 0 : ERR_CORRUPT;
}

static int decode_lag(struct lag_notice *out, struct reader *r)
{
    out->subscriber = reader_u64(r);
    out->publisher = reader_u64(r);
    uint8_t is_sole = reader_u8(r);
    out->is_sole = is_sole != 0;
    return out->subscriber != 0 && is_sole <= 1 ? 0 : ERR_CORRUPT;
}

static int decode_body(struct mesh_frame *out, struct reader *r)
{
    switch ((enum mesh_frame_kind)out->kind) {
    case MESH_FRAME_START:
        return decode_start(&out->start, r);
    case MESH_FRAME_ACK:
        out->data.seq = reader_u64(r);
        return 0;
    case MESH_FRAME_DATA:
        return decode_data(out, r);
    case MESH_FRAME_PING:
        return 0;
    case MESH_FRAME_LAG:
        return decode_lag(&out->lag, r);
    }
    return ERR_CORRUPT;
}

ssize_t mesh_frame_decode(struct mesh_frame *out, const uint8_t *src,
                          size_t len)
{
    struct reader head = reader_of(bytes_of(src, len));
    uint32_t size = reader_u32(&head);
    if (head.failed) {
        return 0;
    }
    if (size > MESH_FRAME_MAX) {
        return ERR_TOOBIG;
    }
    if (size == 0) {
        return ERR_CORRUPT;
    }
    if (len - LENGTH_SIZE < size) {
        return 0;
    }
    struct reader body = reader_of(bytes_of(src + LENGTH_SIZE, size));
    *out = (struct mesh_frame){.kind = reader_u8(&body)};
    int rc = decode_body(out, &body);
    if (rc != 0) {
        return rc;
    }
    return reader_done(&body) ? (ssize_t)(LENGTH_SIZE + size) : ERR_CORRUPT;
}

/* ---- encoding */

static size_t begin(struct buf *out, enum mesh_frame_kind kind)
{
    size_t at = out->len;
    buf_add_u32(out, 0);
    buf_add_u8(out, (uint8_t)kind);
    return at;
}

static void end(struct buf *out, size_t at)
{
    size_t size = out->len - at - LENGTH_SIZE;
    assert(size <= MESH_FRAME_MAX);
    buf_put_u32_at(out, at, (uint32_t)size);
}

void mesh_frame_start(struct buf *out, const struct mesh_start *start)
{
    size_t at = begin(out, MESH_FRAME_START);
    buf_add_u8(out, MESH_FRAME_VERSION);
    buf_add_u64(out, start->sender);
    buf_add_u64(out, start->receiver);
    buf_add_u64(out, start->base);
    end(out, at);
}

void mesh_frame_ack(struct buf *out, uint64_t seq)
{
    size_t at = begin(out, MESH_FRAME_ACK);
    buf_add_u64(out, seq);
    end(out, at);
}

void mesh_frame_data(struct buf *out, const struct mesh_data *data,
                     const struct message *m)
{
    size_t at = begin(out, MESH_FRAME_DATA);
    buf_add_uvarint(out, data->seq);
    buf_add_uvarint(out, data->after);
    buf_add_uvarint(out, data->group);
    buf_add_uvarint(out, data->member);
    message_encode(out, m);
    end(out, at);
}

void mesh_frame_ping(struct buf *out)
{
    size_t at = begin(out, MESH_FRAME_PING);
    end(out, at);
}

void mesh_frame_lag(struct buf *out, const struct lag_notice *notice)
{
    size_t at = begin(out, MESH_FRAME_LAG);
    buf_add_u64(out, notice->subscriber);
    buf_add_u64(out, notice->publisher);
    buf_add_u8(out, notice->is_sole);
    end(out, at);
}
