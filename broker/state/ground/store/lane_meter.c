#include "broker/state/ground/store/lane_meter.h"

#include "broker/state/ground/store/lanes_private.h"

/* These can outlive their group. */
static bool stores_holder(const struct lane *lane)
{
    return lane->kind == LANE_NAMED || lane->kind == LANE_SIDE;
}

/* The amounts wrap, so a negated one is subtracted. */
static void charge(const struct lane *lane, struct lane_charge *c,
                   uint64_t own_bytes, uint64_t shared_bytes)
{
    struct holdings *hs = lane->lanes->holdings;
    c->own_bytes += own_bytes;
    holdings_add(hs, c->holder, USE_LANE_BYTES, (int64_t)own_bytes);
    if (shared_bytes != 0) {
        c->shared_bytes += shared_bytes;
        holdings_add(hs, c->holder, USE_SHARED_BYTES, (int64_t)shared_bytes);
    }
}

static void clear(const struct lane *lane, struct lane_charge *c)
{
    charge(lane, c, 0 - c->own_bytes, 0 - c->shared_bytes);
}

static void transfer(const struct lane *lane, struct lane_charge *from,
                     struct lane_charge *to)
{
    charge(lane, to, from->own_bytes, from->shared_bytes);
    clear(lane, from);
}

void lane_meter_clear(struct lane *lane)
{
    clear(lane, &lane->meter.current);
    clear(lane, &lane->meter.earlier);
}

static void move(struct lane *lane, struct holder *holder)
{
    struct holdings *hs = lane->lanes->holdings;
    struct lane_charge old = lane->meter.current;
    lane->meter.current = (struct lane_charge){.holder = holder_ref(holder)};
    transfer(lane, &old, &lane->meter.current);
    if (lane->kind == LANE_SESSION || lane->kind == LANE_GROUP) {
        holdings_add(hs, old.holder, USE_LANES, old.holder != NULL ? -1 : 0);
        holdings_add(hs, holder, USE_LANES, holder != NULL ? 1 : 0);
    }
    holdings_release(hs, old.holder);
}

void lane_set_holder(struct lane *lane, struct holder *holder)
{
    bool stored = stores_holder(lane);
    if (holder == lane->meter.current.holder ||
        (stored && !lane->meter.exact)) {
        return;
    }
    if (stored) {
        rows_touch(lane->lanes->rows, &lane->row);
    }
    move(lane, holder);
}

void lane_meter_join(struct lane *lane)
{
    struct lane_meter *meter = &lane->meter;
    if (meter->earlier.holder != NULL) {
        transfer(lane, &meter->earlier, &meter->current);
        holdings_release(lane->lanes->holdings, meter->earlier.holder);
        meter->earlier.holder = NULL;
    }
}

void lane_split_charge(struct lane *lane, struct holder *holder)
{
    struct lane_meter *meter = &lane->meter;
    if (!meter->exact) {
        return;
    }
    rows_touch(lane->lanes->rows, &lane->row);
    lane_meter_join(lane);
    meter->earlier.holder = holder_ref(holder);
    meter->split = lane->back;
    transfer(lane, &meter->current, &meter->earlier);
}

const struct holder *lane_first_holder(const struct lane *lane)
{
    const struct lane_meter *meter = &lane->meter;
    return meter->earlier.own_bytes > 0 ? meter->earlier.holder
                                        : meter->current.holder;
}

static struct lane_charge *charge_at(struct lane *lane, uint32_t position)
{
    struct lane_meter *meter = &lane->meter;
    bool is_earlier = meter->earlier.holder != NULL &&
                      position - meter->split >= LANE_COUNT_MAX;
    return is_earlier ? &meter->earlier : &meter->current;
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
    charge(lane, charge_at(lane, record.position),
           lane->meter.exact ? record.disk_bytes : 0, weight_of(lane, record));
}

/* A receipt can exceed its record; see release_disk(). */
void lane_meter_remove(struct lane *lane, struct metered_record record)
{
    struct lane_charge *c = charge_at(lane, record.position);
    uint64_t own = c->own_bytes;
    charge(lane, c, 0 - (record.disk_bytes < own ? record.disk_bytes : own),
           0 - weight_of(lane, record));
    if (lane->meter.earlier.own_bytes == 0) {
        lane_meter_join(lane);
    }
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

static void encode_charge(const struct lane *lane, const struct lane_charge *c,
                          struct buf *out)
{
    buf_add_uvarint(out, c->own_bytes);
    buf_add_uvarint(out, c->shared_bytes);
    if (stores_holder(lane)) {
        holder_id_encode(out, holder_id_of(c->holder));
    }
}

void lane_meter_encode(const struct lane *lane, struct buf *out)
{
    if (!lane->meter.exact) {
        return;
    }
    encode_charge(lane, &lane->meter.current, out);
    if (lane->meter.earlier.holder != NULL) {
        encode_charge(lane, &lane->meter.earlier, out);
        buf_add_u32(out, lane->meter.split);
    }
}

static void decode_charge(const struct lane *lane, struct lane_charge *c,
                          struct reader *r)
{
    uint64_t own_bytes = reader_uvarint(r);
    uint64_t shared_bytes = reader_uvarint(r);
    if (stores_holder(lane)) {
        c->holder =
            holdings_acquire(lane->lanes->holdings, holder_id_decode(r));
    }
    charge(lane, c, own_bytes, shared_bytes);
}

void lane_meter_decode(struct lane *lane, bool is_split, struct reader *r)
{
    struct lane_meter *meter = &lane->meter;
    if (!meter->exact) {
        charge(lane, &meter->current, 0,
               lane->bytes + (uint64_t)lane->count * LANE_RECORD_BYTES);
        return;
    }
    decode_charge(lane, &meter->current, r);
    if (is_split) {
        decode_charge(lane, &meter->earlier, r);
        meter->split = reader_u32(r);
        r->failed |= lane->kind != LANE_NAMED || meter->earlier.holder == NULL;
    }
}
