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

void command_move_encode(struct buf *out, const struct command_move *c)
{
    buf_add_uvarint(out, c->id);
    buf_add_uvarint(out, c->due_ms);
    if (c->on_calendar) {
        buf_add_u8(out, 1);
    }
}

void command_move_decode(struct reader *r, struct command_move *c)
{
    c->id = reader_uvarint(r);
    c->due_ms = reader_uvarint(r);
    c->on_calendar = reader_left(r) > 0;
    if (c->on_calendar && reader_u8(r) != 1) {
        r->failed = true;
    }
}
