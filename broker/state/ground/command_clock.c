#include "broker/state/ground/command_clock.h"

void command_clock_encode(struct buf *out, const struct command_clock *c)
{
    buf_add_u8(out, (uint8_t)c->action);
    buf_add_u64(out, (uint64_t)c->skew_ms);
    buf_add_uvarint(out, c->outage_at_ms);
}

void command_clock_decode(struct reader *r, struct command_clock *c)
{
    uint8_t action = reader_u8(r);
    c->action = (enum clock_action)action;
    c->skew_ms = (int64_t)reader_u64(r);
    c->outage_at_ms = reader_uvarint(r);
    r->failed |= action >= CLOCK_ACTIONS || c->skew_ms > CLOCK_SKEW_LIMIT_MS ||
                 c->skew_ms < -CLOCK_SKEW_LIMIT_MS;
}

/* A MOVE ends with a byte of these flags, unless that is 0. */
enum { MOVE_ON_CALENDAR = 1, MOVE_HAS_CALLER = 2 };

void command_move_encode(struct buf *out, const struct command_move *c)
{
    buf_add_uvarint(out, c->id);
    buf_add_uvarint(out, c->due_ms);
    unsigned flags = (c->on_calendar ? MOVE_ON_CALENDAR : 0U) |
                     (c->caller.len > 0 ? MOVE_HAS_CALLER : 0U);
    if (flags != 0) {
        buf_add_u8(out, (uint8_t)flags);
    }
    if (c->caller.len > 0) {
        buf_add_blob(out, c->caller);
    }
}

void command_move_decode(struct reader *r, struct command_move *c)
{
    c->id = reader_uvarint(r);
    c->due_ms = reader_uvarint(r);
    if (reader_left(r) == 0) {
        return;
    }
    unsigned flags = reader_u8(r);
    c->on_calendar = (flags & MOVE_ON_CALENDAR) != 0;
    if ((flags & MOVE_HAS_CALLER) != 0) {
        c->caller = reader_blob(r);
        r->failed |= c->caller.len == 0;
    }
    r->failed |= flags == 0 || flags > (MOVE_ON_CALENDAR | MOVE_HAS_CALLER);
}

void command_cancel_encode(struct buf *out, const struct command_cancel *c)
{
    buf_add_uvarint(out, c->id);
    if (c->caller.len > 0) {
        buf_add_blob(out, c->caller);
    }
}

void command_cancel_decode(struct reader *r, struct command_cancel *c)
{
    c->id = reader_uvarint(r);
    if (reader_left(r) > 0) {
        c->caller = reader_blob(r);
        r->failed |= c->caller.len == 0;
    }
}
