#include "broker/state/ground/command_extras.h"

enum {
    WANTED = 1U << 0,
    MISADDRESSED = 1U << 1,
    ONCE = 1U << 2,
    HAS_MOUNT = 1U << 3,
    BRIDGED = 1U << 4,
    HAS_DIGEST = 1U << 5,
    SECOND_BYTE = 1U << 6, /* of flags; only in the encoding */
    HAS_RETAINER = 1U << 7,
    HAS_DEADLINE = 1U << 8,
    REFUSED = 1U << 9,
    FINAL = 1U << 10,
    IS_JOB = 1U << 12,
    REFUSES_SETTLED = 1U << 14,
    REFUSES_RIVAL = 1U << 15,
};

static unsigned flags_of(const struct command_publish *p)
{
    bool is_refused = p->address.len > 0 && p->refusal.reason != 0;
    return (p->wanted ? WANTED : 0U) | (p->bridged ? BRIDGED : 0U) |
           (p->address.len > 0 ? MISADDRESSED : 0U) |
           (is_refused ? REFUSED : 0U) |
           (is_refused && p->refusal.is_final ? FINAL : 0U) |
           (p->payload_digest != 0 ? HAS_DIGEST : 0U) |
           (p->deadline_ms != 0 ? HAS_DEADLINE : 0U) |
           (p->naming.once ? ONCE : 0U) |
           (p->naming.refuses_settled ? REFUSES_SETTLED : 0U) |
           (p->naming.refuses_rival ? REFUSES_RIVAL : 0U) |
           (p->is_job ? IS_JOB : 0U) |
           (p->retainer.kind != HOLDER_UNKNOWN ? HAS_RETAINER : 0U) |
           (p->naming.has_mount ? HAS_MOUNT : 0U);
}

void command_extras_encode(struct buf *out, const struct command_publish *p)
{
    unsigned flags = flags_of(p);
    if (flags > UINT8_MAX) {
        buf_add_u8(out, (uint8_t)(flags | SECOND_BYTE));
        buf_add_u8(out, (uint8_t)(flags >> 8));
    } else if (flags != 0) {
        buf_add_u8(out, (uint8_t)flags);
    }
    if ((flags & MISADDRESSED) != 0) {
        buf_add_blob(out, p->address);
        buf_add_blob(out, p->address_error);
    }
    if ((flags & REFUSED) != 0) {
        buf_add_u8(out, p->refusal.reason);
        buf_add_blob(out, p->refusal.peer);
    }
    if ((flags & HAS_RETAINER) != 0) {
        holder_id_encode(out, p->retainer);
    }
    if ((flags & HAS_MOUNT) != 0) {
        buf_add_uvarint(out, p->naming.mount_len);
    }
    if ((flags & HAS_DIGEST) != 0) {
        buf_add_u64(out, p->payload_digest);
    }
    if ((flags & HAS_DEADLINE) != 0) {
        buf_add_u64(out, p->deadline_ms);
    }
}

void command_extras_decode(struct reader *r, struct command_publish *p)
{
    if (r->failed || reader_left(r) == 0) {
        return;
    }
    unsigned flags = reader_u8(r);
    if ((flags & SECOND_BYTE) != 0) {
        flags = (flags ^ SECOND_BYTE) | (unsigned)reader_u8(r) << 8;
        r->failed |= flags <= UINT8_MAX;
    }
    p->wanted = (flags & WANTED) != 0;
    p->bridged = (flags & BRIDGED) != 0;
    p->is_job = (flags & IS_JOB) != 0;
    if ((flags & MISADDRESSED) != 0) {
        p->address = reader_blob(r);
        p->address_error = reader_blob(r);
    }
    if ((flags & REFUSED) != 0) {
        p->refusal.reason = reader_u8(r);
        p->refusal.is_final = (flags & FINAL) != 0;
        p->refusal.peer = reader_blob(r);
    }
    if ((flags & HAS_RETAINER) != 0) {
        p->retainer = holder_id_decode(r);
    }
    p->naming.once = (flags & ONCE) != 0;
    p->naming.refuses_settled = (flags & REFUSES_SETTLED) != 0;
    p->naming.refuses_rival = (flags & REFUSES_RIVAL) != 0;
    p->naming.has_mount = (flags & HAS_MOUNT) != 0;
    uint64_t mount_len = p->naming.has_mount ? reader_uvarint(r) : 0;
    p->naming.mount_len = (uint16_t)mount_len;
    p->payload_digest = (flags & HAS_DIGEST) != 0 ? reader_u64(r) : 0;
    p->deadline_ms = (flags & HAS_DEADLINE) != 0 ? reader_u64(r) : 0;
    r->failed |= mount_len > p->message.topic.len || mount_len > UINT16_MAX;
    r->failed |= flags == 0 || flags != flags_of(p);
}

enum { RESPECTS_OWNER = 1U << 4, NAME_CHECKED = 1U << 5 };

void command_version_encode(struct buf *out, const struct command_open *o)
{
    buf_add_u8(out, (uint8_t)(o->version |
                              (o->respects_owner ? RESPECTS_OWNER : 0U) |
                              (o->name_checked ? NAME_CHECKED : 0U)));
}

void command_version_decode(struct reader *r, struct command_open *o)
{
    unsigned byte = reader_u8(r);
    o->respects_owner = (byte & RESPECTS_OWNER) != 0;
    o->name_checked = (byte & NAME_CHECKED) != 0;
    o->version = (uint8_t)(byte & ~(unsigned)(RESPECTS_OWNER | NAME_CHECKED));
}

enum { REVOKE_API = 1U << 0, REVOKE_PURGES = 1U << 1 };

void command_revoke_encode(struct buf *out, const struct command_revoke *c)
{
    buf_add_u8(out, (uint8_t)((c->api ? REVOKE_API : 0U) |
                              (c->purges ? REVOKE_PURGES : 0U)));
    buf_add_blob(out, c->owner);
    buf_add_blob(out, c->setting);
}

void command_revoke_decode(struct reader *r, struct command_revoke *c)
{
    unsigned flags = reader_u8(r);
    c->api = flags == REVOKE_API;
    c->purges = flags == REVOKE_PURGES;
    c->owner = reader_blob(r);
    c->setting = reader_blob(r);
    r->failed |= flags > REVOKE_PURGES;
}

void command_section_encode(struct buf *out, uint8_t tag, struct bytes list)
{
    if (list.len > 0) {
        buf_add_u8(out, tag);
        buf_add_blob(out, list);
    }
}

struct bytes command_section_decode(struct reader *r, uint8_t tag)
{
    if (reader_left(r) == 0 || *r->p != tag) {
        return (struct bytes){0};
    }
    (void)reader_u8(r);
    struct bytes list = reader_blob(r);
    r->failed |= list.len == 0;
    return list;
}

void command_sent_to_encode(struct buf *out, const struct command_pass *c)
{
    if (c->sent_to.qos > 0) {
        buf_add_u8(out, c->sent_to.qos);
        buf_add_uvarint(out, c->sent_to.session);
        buf_add_uvarint(out, c->sent_to.conn);
    }
}

void command_sent_to_decode(struct reader *r, struct command_pass *c)
{
    if (reader_left(r) > 0) {
        c->sent_to.qos = reader_u8(r);
        c->sent_to.session = reader_uvarint(r);
        c->sent_to.conn = reader_uvarint(r);
        r->failed |= c->sent_to.qos == 0 || c->sent_to.qos > c->message.qos;
    }
}
