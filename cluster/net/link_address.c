/* Which address a control link dials, and the hints that peers exchange. */
#include "base/clock.h"
#include "cluster/net/link_hint.h"
#include "cluster/net/link_private.h"

#include <string.h>

/* After a hint, a dial that has not connected yet gets this much longer. The
 * mesh needs the link within a lease, or it reports the node as unreachable. */
#define HINT_PATIENCE_MS 100U

unsigned link_address_count(const struct link *k)
{
    bool differs =
        k->fallback[0] != '\0' && strcmp(k->fallback, k->address) != 0;
    return differs ? 2 : 1;
}

const char *link_dialed_address(const struct link *k)
{
    if (k->dials_hint) {
        return k->hint;
    }
    return k->failures % link_address_count(k) == 0 ? k->address : k->fallback;
}

bool link_can_dial_hint(const struct link *k)
{
    return k->member && k->hint[0] != '\0' &&
           clock_mono_ms() >= k->host.contested_until_ms;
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
    if (k->state == LINK_UP || !link_hint_address(hint, k->address, k->hint) ||
        !link_can_dial_hint(k)) {
        return;
    }
    uint64_t now_ms = clock_mono_ms();
    if (k->state == LINK_IDLE) {
        k->dials_hint = true;
        k->due = now_ms;
    } else if (k->state <= LINK_CONNECTING && !k->dials_hint &&
               k->due > now_ms + HINT_PATIENCE_MS) {
        k->due = now_ms + HINT_PATIENCE_MS;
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
