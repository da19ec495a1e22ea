#include "broker/state/ground/store/lane_meter.h"

#include "broker/state/ground/store/lanes_private.h"

/* These can outlive their group. */
static bool stores_holder(const struct lane *lane)
{
    return lane->kind == LANE_NAMED || lane->kind == LANE_SIDE;
}

/* The amounts wrap, so a negated one is subtracted. */
static void charge(struct lane *lane, uint64_t own_bytes, uint64_t shared_bytes)
{
    struct holdings *hs = lane->lanes->holdings;
    struct lane_meter *meter = &lane->meter;
    meter->own_bytes += own_bytes;
    holdings_add(hs, meter->holder, USE_LANE_BYTES, (int64_t)own_bytes);
    if (shared_bytes != 0) {
        meter->shared_bytes += shared_bytes;
        holdings_add(hs, meter->holder, USE_SHARED_BYTES,
                     (int64_t)shared_bytes);
    }
}

void lane_meter_clear(struct lane *lane)
{
    charge(lane, 0 - lane->meter.own_bytes, 0 - lane->meter.shared_bytes);
}

static void move(struct lane *lane, struct holder *holder)
{
    struct holdings *hs = lane->lanes->holdings;
    const struct lane_meter old = lane->meter;
    lane_meter_clear(lane);
    lane->meter.holder = holder_ref(holder);
    charge(lane, old.own_bytes, old.shared_bytes);
    if (lane->kind == LANE_SESSION || lane->kind == LANE_GROUP) {
        holdings_add(hs, old.holder, USE_LANES, old.holder != NULL ? -1 : 0);
        holdings_add(hs, holder, USE_LANES, holder != NULL ? 1 : 0);
    }
    holdings_release(hs, old.holder);
}

void lane_set_holder(struct lane *lane, struct holder *holder)
{
    bool stored = stores_holder(lane);
    if (holder == lane->meter.holder || (stored && !lane->meter.exact)) {
        return;
    }
    if (stored) {
        rows_touch(lane->lanes->rows, &lane->row);
    }
    move(lane, holder);
}

static uint64_t weight_of(const struct lane *lane, struct metered_record record)
{
    if (!lane->meter.exact) {
        return record.message_size + LANE_RECORD_BYTES;
    }
    return record.shared ? record.message_size : 0;
}

void lane_meter_add(struct lane *lane, struct metered_record record)
{
    charge(lane, lane->meter.exact ? record.disk_bytes : 0,
           weight_of(lane, record));
}

/* A receipt can exceed its record; see release_disk(). */
void lane_meter_remove(struct lane *lane, struct metered_record record)
{
    uint64_t own = lane->meter.own_bytes;
    charge(lane, 0 - (record.disk_bytes < own ? record.disk_bytes : own),
           0 - weight_of(lane, record));
}

uint64_t lanes_metered_bytes(const struct lanes *ls, uint64_t own_bytes,
                             uint64_t shared_bytes)
{
    __extension__ typedef unsigned __int128 wide;
    uint64_t exact = holdings_total(ls->holdings, USE_LANE_BYTES);
    uint64_t weights = holdings_total(ls->holdings, USE_SHARED_BYTES);
    if (weights == 0 || exact >= ls->totals.disk_bytes) {
        return own_bytes;
    }
    return own_bytes + (uint64_t)((wide)(ls->totals.disk_bytes - exact) *
                                  shared_bytes / weights);
}

void lane_meter_encode(const struct lane *lane, struct buf *out)
{
    if (!lane->meter.exact) {
        return;
    }
    buf_add_uvarint(out, lane->meter.own_bytes);
    buf_add_uvarint(out, lane->meter.shared_bytes);
    if (stores_holder(lane)) {
        holder_id_encode(out, holder_id_of(lane->meter.holder));
    }
}

void lane_meter_decode(struct lane *lane, struct reader *r)
{
    if (!lane->meter.exact) {
        charge(lane, 0,
               lane->bytes + (uint64_t)lane->count * LANE_RECORD_BYTES);
        return;
    }
    uint64_t own_bytes = reader_uvarint(r);
    uint64_t shared_bytes = reader_uvarint(r);
    if (stores_holder(lane)) {
        lane->meter.holder =
            holdings_acquire(lane->lanes->holdings, holder_id_decode(r));
    }
    charge(lane, own_bytes, shared_bytes);
}
