#include "broker/state/ground/command_bridge.h"

void command_bridge_encode(struct buf *out, const struct command_bridge *c)
{
    buf_add_u8(out, (uint8_t)c->action);
    buf_add_uvarint(out, c->session);
    buf_add_uvarint(out, c->conn);
    buf_add_blob(out, c->ids);
    buf_add_blob(out, c->text);
}

void command_bridge_decode(struct reader *r, struct command_bridge *c)
{
    unsigned action = reader_u8(r);
    r->failed |= action >= COMMAND_BRIDGE_ACTIONS;
    c->action = (enum command_bridge_action)(action % COMMAND_BRIDGE_ACTIONS);
    c->session = reader_uvarint(r);
    c->conn = reader_uvarint(r);
    c->ids = reader_blob(r);
    c->text = reader_blob(r);
}
