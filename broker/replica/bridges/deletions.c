/* Retained messages that were deleted at QoS 0. Neither the backlog nor a scan
 * of the values shows them, so the bridge's record lists their topics until the
 * remote broker has confirmed a later position. */
#include "base/hashmap.h"
#include "broker/replica/bridges/private.h"

void bridges_collect_deletions(struct bridge_port *port, struct bytes stored)
{
    struct bridge_deletions *d = &port->deletions;
    for (struct reader r = reader_of(buf_bytes(&d->topics));
         reader_left(&r) > 0;) {
        bridge_filter_encode(&d->unstored,
                             &(struct bridge_filter){.text = reader_blob(&r),
                                                     .mark = port->position});
    }
    buf_clear(&d->topics);
    d->listed_bytes = stored.len + d->unstored.len;
}

void bridges_list_deletions(struct machine *m, const struct bridge_port *port,
                            struct bytes stored, struct buf *out)
{
    const struct bytes lists[] = {buf_bytes(&port->deletions.unstored), stored};
    struct u64map seen = {0};
    struct bridge_filter f;
    for (size_t i = 0; i < 2; i++) {
        for (struct reader r = reader_of(lists[i]);
             bridge_filter_next(&r, &f);) {
            if (f.mark > port->confirmed &&
                retained_get(machine_retained(m), f.text) == NULL &&
                u64map_put(&seen, bridge_digest(f.text), out) == NULL) {
                bridge_filter_encode(out, &f);
            }
        }
    }
    u64map_close(&seen);
}
