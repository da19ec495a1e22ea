#include "broker/state/quota/history_budget.h"

#include "base/hash.h"
#include "base/units.h"
#include "broker/state/quota/quota.h"

uint32_t history_budget_slot(struct bytes tenant)
{
    return (uint32_t)(hash_stable(0, tenant.p, tenant.len) %
                      HISTORY_BUDGET_SLOTS);
}

bool history_budget_admit(struct history_budget *b, uint32_t slot,
                          uint64_t bytes, uint64_t reserve_bytes,
                          unsigned share, uint64_t now_ms)
{
    uint64_t day = now_ms / UNITS_DAY_MS + 1;
    if (day != b->day) {
        memset(b, 0, sizeof *b);
        b->day = day;
    }
    uint64_t room =
        b->written_bytes[slot] +
        quota_left(reserve_bytes / HISTORY_BUDGET_DAYS, b->kept_bytes);
    b->written_bytes[slot] += bytes;
    bool admitted = b->written_bytes[slot] <= HISTORY_BUDGET_TENANT_BYTES &&
                    b->written_bytes[slot] <= quota_percent(room, share);
    b->kept_bytes += admitted ? bytes : 0;
    return admitted;
}

void history_budget_encode(struct buf *out, const struct history_budget *b)
{
    if (b->day == 0) {
        return;
    }
    buf_add_uvarint(out, b->day);
    buf_add_uvarint(out, b->kept_bytes);
    for (uint32_t slot = 0; slot < HISTORY_BUDGET_SLOTS; slot++) {
        if (b->written_bytes[slot] != 0) {
            buf_add_uvarint(out, slot);
            buf_add_uvarint(out, b->written_bytes[slot]);
        }
    }
}

void history_budget_decode(struct reader *r, struct history_budget *b)
{
    if (reader_left(r) == 0) {
        return;
    }
    b->day = reader_uvarint(r);
    b->kept_bytes = reader_uvarint(r);
    while (!r->failed && reader_left(r) > 0) {
        uint64_t slot = reader_uvarint(r);
        b->written_bytes[slot % HISTORY_BUDGET_SLOTS] = reader_uvarint(r);
        r->failed |= slot >= HISTORY_BUDGET_SLOTS;
    }
}
