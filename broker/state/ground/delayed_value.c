#include "broker/state/ground/delayed_value.h"

#include "base/error.h"

/* With every_s, because the byte of flags is full. From feature level 10 on. */
#define EVERY_IS_JOB (UINT64_C(1) << 32)

void delayed_value_encode(struct buf *out, const struct delayed_view *v)
{
    bool naming = v->has_mount || v->schedule != 0;
    buf_add_u64(out, v->due_ms);
    buf_add_u32(out, v->left);
    buf_add_u8(out, (uint8_t)((v->expiry_from_publish ? FLAG_FROM_PUBLISH : 0) |
                              (v->cron.len > 0 ? FLAG_CRON : 0) |
                              (v->for_anonymous ? FLAG_ANONYMOUS : 0) |
                              (v->external_login ? FLAG_EXTERNAL : 0) |
                              (naming ? FLAG_NAMING : 0) |
                              (v->on_calendar ? FLAG_CALENDAR : 0) |
                              (v->times != 0 ? FLAG_TIMES : 0)));
    buf_add_u32(out, v->expiry_s);
    buf_add_uvarint(out, v->every_s | (v->is_job ? EVERY_IS_JOB : 0));
    buf_add_uvarint(out, v->until_ms);
    buf_add_blob(out, v->name);
    buf_add_blob(out, v->client_id);
    buf_add_blob(out, v->username);
    buf_add_blob(out, v->listener);
    message_parts_encode(out, &v->message);
    if (v->cron.len > 0) {
        buf_add_blob(out, v->cron);
    }
    if (v->times != 0) {
        buf_add_u32(out, v->times);
    }
    if (naming) {
        buf_add_uvarint(out, v->has_mount ? v->mount_len + 1U : 0);
        buf_add_uvarint(out, v->schedule);
    }
}

int delayed_value_decode(struct bytes value, uint64_t id,
                         struct delayed_view *out)
{
    struct reader r = reader_of(value);
    *out = (struct delayed_view){.id = id};
    out->due_ms = reader_u64(&r);
    out->left = reader_u32(&r);
    uint8_t flags = reader_u8(&r);
    out->expiry_from_publish = (flags & FLAG_FROM_PUBLISH) != 0;
    out->for_anonymous = (flags & FLAG_ANONYMOUS) != 0;
    out->external_login = (flags & FLAG_EXTERNAL) != 0;
    out->on_calendar = (flags & FLAG_CALENDAR) != 0;
    out->expiry_s = reader_u32(&r);
    uint64_t every_s = reader_uvarint(&r);
    out->is_job = (every_s & EVERY_IS_JOB) != 0;
    every_s &= ~EVERY_IS_JOB;
    out->every_s = (uint32_t)every_s;
    out->until_ms = reader_uvarint(&r);
    out->name = reader_blob(&r);
    out->client_id = reader_blob(&r);
    out->username = reader_blob(&r);
    out->listener = reader_blob(&r);
    bool valid = message_decode(&out->message, &r) == 0;
    if ((flags & FLAG_CRON) != 0) {
        out->cron = reader_blob(&r);
    }
    if ((flags & FLAG_TIMES) != 0) {
        out->times = reader_u32(&r);
    }
    if ((flags & FLAG_NAMING) != 0) {
        uint64_t mount = reader_uvarint(&r);
        out->has_mount = mount != 0;
        out->mount_len = (uint16_t)(mount - out->has_mount);
        out->schedule = reader_uvarint(&r);
        r.failed |= mount > out->message.topic.len + 1;
    }
    if ((flags & FLAG_HELD) != 0) {
        out->hold = reader_bytes(&r, reader_left(&r));
        r.failed |= !delayed_hold_decode(&(struct delayed_hold){0}, out->hold);
    }
    valid = valid && reader_done(&r) && every_s <= UINT32_MAX;
    return valid ? 0 : ERR_CORRUPT;
}

struct bytes delayed_short_name(struct bytes name)
{
    size_t at = name.len;
    while (at > 0 && name.p[at - 1] != '/') {
        at--;
    }
    return at == 0 ? name : bytes_of(name.p + at, name.len - at);
}

struct delayed_owner delayed_owner_of(const struct delayed_view *v)
{
    if (v->client_id.len > 0 || v->username.len > 0) {
        return (struct delayed_owner){.name = v->username};
    }
    size_t prefix = v->name.len - delayed_short_name(v->name).len;
    if (prefix > 0) {
        return (struct delayed_owner){true, bytes_of(v->name.p, prefix - 1)};
    }
    return (struct delayed_owner){v->listener.len > 0 || !v->for_anonymous,
                                  v->listener};
}

void delayed_value_charge(struct rows *rs, const struct delayed_view *v,
                          int64_t sign)
{
    struct holdings *hs = rows_holdings(rs);
    const struct holder_id id = delayed_owner_id(delayed_owner_of(v));
    struct holder *h =
        sign > 0 ? holdings_acquire(hs, id) : holdings_find(hs, id);
    holdings_add(hs, h, USE_DELAYED, sign);
    holdings_add(hs, h, USE_DELAYED_BYTES,
                 sign * (int64_t)message_parts_size(&v->message));
    if (sign < 0) {
        holdings_release(hs, h);
    }
}
