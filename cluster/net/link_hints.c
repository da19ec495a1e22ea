/* Sends and follows the hints of link_hint.h. */
#include "base/clock.h"
#include "cluster/net/link_hint.h"
#include "cluster/net/link_private.h"

#include <string.h>

void link_dial_hint(struct link *k)
{
    if (k->hint[0] != '\0' && clock_mono_ms() >= k->host.contested_until_ms) {
        dialer_hint(k->dialer, k->hint);
    }
}

void link_announce(struct link *k)
{
    struct buf list = {0};
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        const struct link *other = k->links->link[id];
        struct link_hint hint = {.node = id};
        if (other != k && links_up(k->links, id) && other->member &&
            endpoint_peer_host(other->channel.fd, hint.host)) {
            link_hint_encode(&list, &hint);
        }
    }
    link_queue_announce_hints(&k->queue, buf_bytes(&list));
    buf_close(&list);
}

static void follow_hint(struct link *k, const struct link_hint *hint)
{
    struct endpoint numeric; /* such an address is never stale */
    if (k->state == LINK_UP || !k->member ||
        endpoint_numeric(k->address, &numeric) == 0) {
        return;
    }
    memcpy(k->hint, hint->host, sizeof k->hint);
    if (k->state == LINK_DIALING) {
        link_dial_hint(k);
    } else {
        /* The mesh reports the node as unreachable after one lease. */
        k->due = clock_mono_ms();
    }
}

void link_receive_hints(void *ctx, struct bytes list)
{
    const struct link *from = ctx;
    struct reader in = reader_of(list);
    struct link_hint hint;
    /* A node that is no member may belong to another cluster. */
    while (from->member && link_hint_decode(&in, &hint)) {
        struct link *k = from->links->link[hint.node];
        if (k != NULL) {
            follow_hint(k, &hint);
        }
    }
}
