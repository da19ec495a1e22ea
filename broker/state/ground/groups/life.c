#include "broker/state/ground/groups/life.h"

enum {
    LIFE_HAD_WORKER = 1U << 0,
    LIFE_HANDS_OVER = 1U << 1,
    LIFE_DISCARDS = 1U << 2,
    LIFE_EXPIRED = 1U << 3,
    LIFE_KEEPS_COPIES = 1U << 4,
    LIFE_HAS_DURABLE_MS = 1U << 5,
    LIFE_HAS_KEPT_END = 1U << 6,
    LIFE_LAPSED = 1U << 7,
};

bool group_life_is_set(const struct group_life *life)
{
    return life->had_worker || life->handover.active || life->resumed_ms != 0 ||
           life->refuses_until_ms != 0 || life->missed_ms != 0 ||
           life->gap_ms != 0 || life->last_worker_ms != 0 ||
           life->worker_login != 0 || life->durable_ms != 0 ||
           life->kept_until_ms != 0 || life->expired || life->lapsed;
}

void group_life_encode(struct buf *out, const struct group_life *life)
{
    const struct group_handover *h = &life->handover;
    buf_add_u8(out,
               (uint8_t)((life->had_worker ? LIFE_HAD_WORKER : 0U) |
                         (life->expired ? LIFE_EXPIRED : 0U) |
                         (life->lapsed ? LIFE_LAPSED : 0U) |
                         (life->durable_ms != 0 ? LIFE_HAS_DURABLE_MS : 0U) |
                         (life->kept_until_ms != 0 ? LIFE_HAS_KEPT_END : 0U) |
                         (h->active ? LIFE_HANDS_OVER : 0U) |
                         (h->keeps_copies ? LIFE_KEEPS_COPIES : 0U) |
                         (h->discards ? LIFE_DISCARDS : 0U)));
    buf_add_uvarint(out, life->first_worker_ms);
    buf_add_uvarint(out, life->resumed_ms);
    buf_add_uvarint(out, life->refuses_until_ms);
    buf_add_uvarint(out, life->missed_ms);
    buf_add_uvarint(out, life->gap_ms);
    buf_add_uvarint(out, life->last_worker_ms);
    buf_add_uvarint(out, life->worker_login);
    if (life->durable_ms != 0) {
        buf_add_uvarint(out, life->durable_ms);
    }
    if (life->kept_until_ms != 0) {
        buf_add_uvarint(out, life->kept_until_ms);
    }
    if (h->active) {
        buf_add_uvarint(out, h->successor);
        buf_add_uvarint(out, h->retry_ms);
    }
}

void group_life_decode(struct reader *r, struct group_life *out)
{
    unsigned flags = reader_u8(r);
    *out = (struct group_life){.had_worker = (flags & LIFE_HAD_WORKER) != 0};
    out->expired = (flags & LIFE_EXPIRED) != 0;
    out->lapsed = (flags & LIFE_LAPSED) != 0;
    out->first_worker_ms = reader_uvarint(r);
    out->resumed_ms = reader_uvarint(r);
    out->refuses_until_ms = reader_uvarint(r);
    out->missed_ms = reader_uvarint(r);
    out->gap_ms = reader_uvarint(r);
    out->last_worker_ms = reader_uvarint(r);
    out->worker_login = reader_uvarint(r);
    if ((flags & LIFE_HAS_DURABLE_MS) != 0) {
        out->durable_ms = reader_uvarint(r);
    }
    if ((flags & LIFE_HAS_KEPT_END) != 0) {
        out->kept_until_ms = reader_uvarint(r);
    }
    if ((flags & LIFE_HANDS_OVER) != 0) {
        out->handover.active = true;
        out->handover.discards = (flags & LIFE_DISCARDS) != 0;
        out->handover.keeps_copies = (flags & LIFE_KEEPS_COPIES) != 0;
        out->handover.successor = reader_uvarint(r);
        out->handover.retry_ms = reader_uvarint(r);
    }
}
