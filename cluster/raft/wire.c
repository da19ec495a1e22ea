#include "cluster/raft/wire.h"

#include "base/error.h"

void consensus_message_encode(struct buf *out,
                              const struct consensus_message *m)
{
    buf_add_u8(out, m->type);
    buf_add_u8(out, m->version);
    buf_add_u8(out, m->flags);
    buf_add_u16(out, m->features);
    buf_add_u16(out, m->capacity);
    buf_add_u64(out, m->term);
    buf_add_u64(out, m->index);
    buf_add_u64(out, m->index_term);
    buf_add_u64(out, m->other);
    buf_add_u32(out, m->count);
}

void consensus_record_encode(struct buf *out, const struct consensus_record *r)
{
    buf_reserve(out, CONSENSUS_RECORD_BYTES + r->payload.len);
    buf_add_u64(out, r->term);
    buf_add_u8(out, r->type);
    buf_add_u32(out, (uint32_t)r->payload.len);
    buf_add(out, r->payload.p, r->payload.len);
}

int consensus_message_decode(struct reader *in, struct consensus_message *m)
{
    *m = (struct consensus_message){0};
    m->type = reader_u8(in);
    m->version = reader_u8(in);
    m->flags = reader_u8(in);
    m->features = reader_u16(in);
    m->capacity = reader_u16(in);
    m->term = reader_u64(in);
    m->index = reader_u64(in);
    m->index_term = reader_u64(in);
    m->other = reader_u64(in);
    m->count = reader_u32(in);
    bool known =
        (m->type >= CONSENSUS_APPEND && m->type <= CONSENSUS_VOTE_RESULT) ||
        m->type == CONSENSUS_TIMEOUT_NOW;
    bool room = m->count <= reader_left(in) / CONSENSUS_RECORD_BYTES;
    bool entries_allowed = m->type == CONSENSUS_APPEND || m->count == 0;
    if (in->failed || !known || !room || !entries_allowed) {
        return ERR_CORRUPT;
    }
    return 0;
}

struct consensus_record consensus_record_decode(struct reader *in)
{
    struct consensus_record r = {0};
    r.term = reader_u64(in);
    r.type = reader_u8(in);
    r.payload = reader_bytes(in, reader_u32(in));
    return r;
}
