#include "cluster/core/entry.h"

#include "base/error.h"
#include "base/hash.h"

static const uint32_t position_magic = 0x41565031; /* "AVP1" */

void entry_encode(const struct entry *e, uint8_t *out)
{
    *out++ = e->kind;
    *out++ = (uint8_t)e->node;
    out = bytes_put_u64(out, e->stamp_ms);
    out = bytes_put_u64(out, e->incarnation);
    out = bytes_put_u64(out, e->number);
    if (e->payload.len > 0) {
        memcpy(out, e->payload.p, e->payload.len);
    }
}

int entry_decode(struct bytes in, struct entry *e)
{
    struct reader r = reader_of(in);
    e->kind = reader_u8(&r);
    e->node = reader_u8(&r);
    e->stamp_ms = reader_u64(&r);
    e->incarnation = reader_u64(&r);
    e->number = reader_u64(&r);
    e->payload = reader_bytes(&r, reader_left(&r));
    if (r.failed || e->node > CLUSTER_NODES_MAX) {
        return ERR_CORRUPT;
    }
    if (e->kind < ENTRY_COMMAND || e->kind > ENTRY_LEASE) {
        return ERR_VERSION;
    }
    bool of_node = e->kind <= ENTRY_DOWN;
    return of_node && e->node == 0 ? ERR_CORRUPT : 0;
}

void position_encode(const struct position *p, struct buf *out)
{
    size_t start = out->len;
    buf_add_u32(out, position_magic);
    buf_add_u64(out, p->index);
    buf_add_u64(out, p->term);
    buf_add_u64(out, p->stamp_ms);
    buf_add_u64(out, p->config_index);
    buf_add_blob(out, p->config);
    buf_add_u32(out, p->origin);
    roster_encode(&p->roster, out);
    if (p->lineage.nonce != 0) {
        lineage_encode(&p->lineage, out);
    }
    buf_add_u32(out, hash_crc32c(0, out->data + start, out->len - start));
}

int position_decode(struct bytes in, struct position *p)
{
    if (in.len < 4) {
        return ERR_CORRUPT;
    }
    struct reader tail = reader_of(bytes_of(in.p + in.len - 4, 4));
    struct reader r = reader_of(bytes_of(in.p, in.len - 4));
    if (reader_u32(&tail) != hash_crc32c(0, in.p, in.len - 4) ||
        reader_u32(&r) != position_magic) {
        return ERR_CORRUPT;
    }
    p->index = reader_u64(&r);
    p->term = reader_u64(&r);
    p->stamp_ms = reader_u64(&r);
    p->config_index = reader_u64(&r);
    p->config = reader_blob(&r);
    p->origin = reader_u32(&r);
    int rc = roster_decode(&p->roster, &r);
    lineage_decode(&p->lineage, &r);
    return rc == 0 && reader_done(&r) ? 0 : ERR_CORRUPT;
}
