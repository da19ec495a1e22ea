#include "broker/state/model/clock.h"

#include "broker/state/model/machine_internal.h"

#include <assert.h>

/* Leaves room for sums of skews, none of which overflows. */
#define STEP_LIMIT_MS (CLOCK_SKEW_LIMIT_MS * 8)

const struct machine_clock *machine_clock(const struct machine *m)
{
    return &m->clock;
}

uint64_t machine_date(const struct machine *m)
{
    return calendar_date(m->clock.calendar, m->at.stamp_ms);
}

static bool stepped_recently(const struct machine_clock *c, uint64_t now_ms)
{
    return now_ms < c->stepped_ms + CALENDAR_JUMP_MAX_MS;
}

int64_t machine_clock_recent(const struct machine_clock *c, uint64_t now_ms)
{
    return stepped_recently(c, now_ms) ? c->recent_ms : 0;
}

int64_t machine_clock_setback(const struct machine_clock *c, uint64_t now_ms)
{
    int64_t recent_ms = machine_clock_recent(c, now_ms);
    return recent_ms < 0 ? -recent_ms : 0;
}

int64_t machine_clock_last_steps(const struct machine_clock *c, size_t count,
                                 uint64_t now_ms)
{
    assert(count >= 1 && count <= CLOCK_STEPS_KEPT);
    return stepped_recently(c, now_ms) ? c->last_steps_ms[count - 1] : 0;
}

void machine_clock_encode(struct buf *out, const struct machine_clock *c)
{
    buf_add_u64(out, (uint64_t)c->calendar.skew_ms);
    buf_add_uvarint(out, c->calendar.peak_ms);
    buf_add_uvarint(out, c->calendar.outage_at_ms);
    buf_add_uvarint(out, c->calendar.outage_ms);
    buf_add_u64(out, (uint64_t)c->recent_ms);
    buf_add_u64(out, (uint64_t)c->last_steps_ms[0]);
    buf_add_uvarint(out, c->stepped_ms);
    buf_add_u64(out, (uint64_t)c->held_ms);
    buf_add_uvarint(out, c->held_outage_at_ms);
    buf_add_u64(out, (uint64_t)c->sweep.step_ms);
    buf_add_u8(out, c->sweep.counts_outage);
    buf_add_uvarint(out, c->sweep.crons_from_ms);
    buf_add_uvarint(out, c->sweep.after);
    buf_add_uvarint(out, c->sweep.last);
    buf_add_uvarint(out, c->sweep.next_session);
    /* Zeros at the end are left out, as version 0.4.0 requires. */
    size_t count = CLOCK_STEPS_KEPT;
    while (count > 1 && c->last_steps_ms[count - 1] == 0) {
        count--;
    }
    for (size_t i = 1; i < count; i++) {
        buf_add_u64(out, (uint64_t)c->last_steps_ms[i]);
    }
}

static int64_t read_step(struct reader *r)
{
    int64_t ms = (int64_t)reader_u64(r);
    r->failed |= ms > STEP_LIMIT_MS || ms < -STEP_LIMIT_MS;
    return ms;
}

struct machine_clock machine_clock_decode(struct bytes value)
{
    struct reader r = reader_of(value);
    struct machine_clock c = {.observed = true};
    c.calendar.skew_ms = read_step(&r);
    c.calendar.peak_ms = reader_uvarint(&r);
    c.calendar.outage_at_ms = reader_uvarint(&r);
    c.calendar.outage_ms = reader_uvarint(&r);
    c.recent_ms = read_step(&r);
    c.last_steps_ms[0] = read_step(&r);
    c.stepped_ms = reader_uvarint(&r);
    c.held_ms = read_step(&r);
    c.held_outage_at_ms = reader_uvarint(&r);
    c.sweep.step_ms = read_step(&r);
    c.sweep.counts_outage = reader_u8(&r) != 0;
    c.sweep.crons_from_ms = reader_uvarint(&r);
    c.sweep.after = reader_uvarint(&r);
    c.sweep.last = reader_uvarint(&r);
    c.sweep.next_session = reader_uvarint(&r);
    for (size_t i = 1; i < CLOCK_STEPS_KEPT && reader_left(&r) > 0; i++) {
        c.last_steps_ms[i] = read_step(&r);
    }
    bool valid = reader_done(&r) && c.calendar.outage_ms <= STEP_LIMIT_MS;
    return valid ? c : (struct machine_clock){0};
}
