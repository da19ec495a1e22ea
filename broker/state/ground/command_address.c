#include "broker/state/ground/command_address.h"

#include <inttypes.h>

void command_put_address(struct buf *out, const struct command_publish *p)
{
    if (p->delayed) {
        buf_printf(out, "$delayed/%" PRIu64 "%s",
                   p->delay_absolute ? p->delay / 1000 : p->delay,
                   p->delay_absolute ? "" : "ms");
        if (p->delayed_id.len > 0) {
            buf_add_str(out, ";id=");
            buf_add(out, p->delayed_id.p, p->delayed_id.len);
        }
        buf_add_str(out, p->naming.once ? ";once/" : "/");
    }
    buf_add(out, p->message.topic.p, p->message.topic.len);
}
