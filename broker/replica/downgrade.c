#include "broker/replica/downgrade.h"

#include "broker/state/ground/command.h"

/* `ranges` holds the new list. False if there was nothing to remove. */
static bool remove_reports(struct command_ack *ack, struct buf *ranges)
{
    struct reader reader = reader_of(ack->ranges);
    struct command_ack_range range;
    uint32_t count = 0;
    buf_clear(ranges);
    while (command_ack_next(&reader, &range)) {
        if (range.kind != COMMAND_ACK_REPORT) {
            command_ack_put(ranges, &range);
            count++;
        }
    }
    bool removed = count != ack->count;
    *ack = (struct command_ack){.ranges = buf_bytes(ranges), .count = count};
    return removed;
}

/* False if the command can stay as it is. */
static bool downgrade(struct command *c, struct buf *ranges)
{
    if (c->type == COMMAND_CLOSED) {
        c->closed.excused = false;
        c->closed.by_client = false;
        c->closed.lost = false;
        c->closed.sent_known = false;
        return true;
    }
    if (command_publishes(c) && c->publish.message.publisher.len > 0) {
        c->publish.message.publisher = (struct bytes){0};
        return true;
    }
    return c->type == COMMAND_ACK && remove_reports(&c->ack, ranges);
}

bool downgrade_naming(struct command *c)
{
    struct command_publish *p = &c->publish;
    if (!command_publishes(c) || (!p->naming.has_mount && !p->step.has_owner &&
                                  p->retainer.kind == HOLDER_UNKNOWN)) {
        return false;
    }
    p->naming = (struct command_naming){.once = p->naming.once};
    p->step.has_owner = false;
    p->retainer = (struct holder_id){0};
    return true;
}

/* From the next higher level to this one. */
static void rewrite(struct buf *commands, unsigned level)
{
    struct reader reader = reader_of(buf_bytes(commands));
    struct buf out = {0};
    struct buf ranges = {0};
    struct command c;
    const uint8_t *copied = reader.p;
    for (const uint8_t *start = reader.p; command_next(&reader, &c) == 1;
         start = reader.p) {
        if (level == 3 ? downgrade_naming(&c) : downgrade(&c, &ranges)) {
            buf_add(&out, copied, (size_t)(start - copied));
            command_encode(&out, &c);
            copied = reader.p;
        }
    }
    buf_close(&ranges);
    if (out.len > 0) {
        buf_add(&out, copied, (size_t)(reader.p - copied));
        buf_close(commands);
        *commands = out;
    }
}

void downgrade_to_level_3(struct buf *commands)
{
    rewrite(commands, 3);
}

void downgrade_to_level_2(struct buf *commands)
{
    rewrite(commands, 2);
}
